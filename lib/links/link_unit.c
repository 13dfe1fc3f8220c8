/* Units of rates and round-trip times, as people write them in tables. */
#include "lib/links/link_unit.h"

#include <ctype.h>
#include <math.h>
#include <stdbool.h>
#include <string.h>
#include <strings.h>

#include "lib/base/error.h"
#include "lib/system/log.h"

struct spelling {
	const char *text;
	double factor;
};

/* In each list a spelling precedes those that it begins with. */
static const struct spelling prefixes[] = { { "kilo", 1e3 },
					    { "mega", 1e6 },
					    { "giga", 1e9 },
					    { "tera", 1e12 },
					    { "ki", 0x1p10 },
					    { "mi", 0x1p20 },
					    { "gi", 0x1p30 },
					    { "ti", 0x1p40 },
					    { "k", 1e3 },
					    { "m", 1e6 },
					    { "g", 1e9 },
					    { "t", 1e12 },
					    { 0 } };
static const struct spelling sizes[] = {
	{ "bytes", 1 }, { "byte", 1 }, { "bits", 0.125 }, { "bit", 0.125 }, { 0 }
};
static const struct spelling dividers[] = { { " per ", 1 }, { "_per_", 1 }, { " / ", 1 },
					    { "/", 1 },	    { "_", 1 },	    { "p", 1 },
					    { 0 } };
static const struct spelling seconds[] = { { "seconds", 1 }, { "second", 1 }, { "secs", 1 },
					   { "sec", 1 },     { "s", 1 },      { 0 } };
static const struct spelling fractions[] = {
	{ "milli", 1e-3 },    { "micro", 1e-6 },    { "nano", 1e-9 }, { "m", 1e-3 }, { "u", 1e-6 },
	{ "\xc2\xb5", 1e-6 }, { "\xce\xbc", 1e-6 }, { "n", 1e-9 },    { 0 }
};

/* A unit within a text. */
struct match {
	const char *start, *end; /* end NULL: there is none */
	double factor;		 /* NAN: ambiguous or unknown */
	bool capitals;		 /* as "MBPS", where case does not distinguish bits from bytes */
};

/* Skips one of the spellings, in any case, and returns its factor; 0: none matches. */
static double take_spelling(const char **at, const struct spelling *spellings)
{
	for (; spellings->text; spellings++)
		if (strncasecmp(*at, spellings->text, strlen(spellings->text)) == 0) {
			*at += strlen(spellings->text);
			return spellings->factor;
		}
	return 0;
}

static bool is_letter(char c)
{
	return isalpha((unsigned char)c) || (unsigned char)c >= 0x80;
}

static bool take_per_second(const char **at)
{
	const char *end = *at;

	if (take_spelling(&end, dividers) == 0 || take_spelling(&end, seconds) == 0 ||
	    is_letter(*end))
		return false;
	*at = end;
	return true;
}

/* Bytes in the 'b' or 'B' at `b`. "mbps" is bits by convention, but "mb/s" is used for both. */
static double size_of_letter(const char *start, const char *b)
{
	if (*b == 'B')
		return strncmp(b, "BPS", 3) == 0 ? 0.125 : 1;
	return b[1] == 'p' || start == b || isupper((unsigned char)*start) || *start == 'k' ? 0.125
											    : NAN;
}

static struct match match_rate(const char *start)
{
	const char *at = start;
	double prefix = take_spelling(&at, prefixes), size = take_spelling(&at, sizes);
	struct match match = { .start = start, .capitals = strncmp(at, "BPS", 3) == 0 };
	bool implied = prefix != 0 && size == 0.125; /* "Mbit" is a rate, as in tc(8) */

	if (size == 0 && tolower((unsigned char)*at) != 'b')
		return match;
	if (size == 0)
		size = size_of_letter(start, at++);
	if (take_per_second(&at) || (implied && *at != '/'))
		match.factor = (prefix != 0 ? prefix : 1) * size;
	else if (prefix != 0)
		match.factor = NAN;
	else
		return match;
	match.end = is_letter(*at) ? NULL : at;
	return match;
}

static struct match match_time(const char *start)
{
	const char *at = start;
	double fraction = take_spelling(&at, fractions);
	bool found = take_spelling(&at, seconds) != 0 && !is_letter(*at);

	return (struct match){ start, found ? at : NULL, fraction != 0 ? fraction : 1, false };
}

static struct match match_unit(const char *start, enum link_quantity quantity)
{
	return quantity == LINK_RATE ? match_rate(start) : match_time(start);
}

static int accept_unit(double *factor, const struct match *match, struct error *err)
{
	int length = (int)(match->end - match->start);

	if (isnan(match->factor))
		return error_set(
			err,
			"ambiguous unit '%.*s'; use a unit such as Mbit/s (bits) or MB/s (bytes)",
			length, match->start);
	if (*factor != 0 && *factor != match->factor)
		return error_set(err,
				 "the file uses both '%.*s' and a different unit for the same "
				 "quantity; use one unit throughout",
				 length, match->start);
	if (match->capitals)
		log_warn("reading '%.*s' as bits per second; if you meant bytes, use a unit such "
			 "as MB/s",
			 length, match->start);
	*factor = match->factor;
	return 0;
}

static bool is_whole_text(const struct match *match)
{
	return match->end && !match->end[strspn(match->end, " )]")];
}

int link_unit_parse(double *factor, const char *text, enum link_quantity quantity,
		    struct error *err)
{
	const char *start = text + strspn(text, " _-.([");
	struct match match, other;

	if (strncasecmp(start, "in", 2) == 0 && (start[2] == ' ' || start[2] == '_'))
		start += 3;
	match = match_unit(start, quantity);
	other = match_unit(start, quantity == LINK_RATE ? LINK_TIME : LINK_RATE);
	*factor = 0;
	if (is_whole_text(&other))
		return error_set(err, "'%.*s' is not a unit of %s", (int)(other.end - start), start,
				 quantity == LINK_RATE ? "rate" : "time");
	if (!is_whole_text(&match))
		return 0;
	return accept_unit(factor, &match, err) < 0 ? -1 : 1;
}

/* Rejects measurements, sizes such as "MB", and words that resemble a unit: "US", "us-east",
 * "Bob's", the "s" of "Mbit/s". */
static bool is_stated_unit(const char *text, const struct match *match, enum link_quantity quantity)
{
	const char *before = match->start;

	while (before > text && before[-1] == ' ')
		before--;
	if (before > text && isdigit((unsigned char)before[-1])) {
		while (before > text && isdigit((unsigned char)before[-1]))
			before--;
		if (before == text || !is_letter(before[-1])) /* "iperf3 Mbit/s" states a unit */
			return false;
	}
	if (quantity == LINK_RATE)
		return !isnan(match->factor) || match->end - match->start > 3 ||
		       *match->end == '/' || is_whole_text(match);
	if (match->end - match->start > 2 || strncasecmp(match->start, "ms", 2) == 0)
		return match->start == text || match->start[-1] != '/';
	return islower((unsigned char)*match->start) && strchr(")],;.\r", *match->end) &&
	       (match->start == text || strchr(" _([", match->start[-1]));
}

int link_unit_find(double *factor, const char *text, enum link_quantity quantity, struct error *err)
{
	for (const char *at = text; *at; at++) {
		struct match match;

		if (at > text && is_letter(at[-1]))
			continue;
		match = match_unit(at, quantity);
		if (match.end && is_stated_unit(text, &match, quantity) &&
		    accept_unit(factor, &match, err) < 0)
			return -1;
	}
	return 0;
}
