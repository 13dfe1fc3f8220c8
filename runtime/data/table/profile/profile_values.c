/* Counts the numbers and words of each column, and detects markers of missing values. */
#include <ctype.h>
#include <math.h>
#include <string.h>
#include <strings.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/suggest.h"
#include "lib/config/setting.h"
#include "runtime/data/schema/label.h"
#include "runtime/data/table/missing.h"
#include "runtime/data/table/profile/profile.h"
#include "runtime/data/text/date.h"

enum {
	MAX_MARKERS = 3,  /* distinct words in a column that still counts as numeric */
	MAX_STRAYS = 16,  /* the same, if they are very rare */
	FEW_LEVELS = 10,  /* a column with no more distinct numbers may be categorical */
	MANY_LEVELS = 20, /* a column with more is a quantity, even with frequent words */
	FEW_WORDS = MAX_STRAYS + 1,
	UNIT_VOTERS = 99,
	ENOUGH_WORDS = 2000, /* to tell that a column is not numeric */
};

/* Like numeral_cell, but tries both decimal separators if none is set. */
static bool read_cell(const struct profile *profile, const char *cell, double *value,
		      struct numeral_unit *unit)
{
	struct numeral_rules comma;
	struct error ignored;

	*unit = (struct numeral_unit){ 0 };
	if (numeral_cell(value, cell, &profile->rules, unit, &ignored) == 0)
		return true;
	if (profile->rules.decimal != DECIMAL_AUTO || !strpbrk(cell, ",."))
		return false;
	comma = profile->rules;
	comma.decimal = numeral_decimal(cell) == DECIMAL_COMMA ? DECIMAL_COMMA : DECIMAL_POINT;
	return numeral_cell(value, cell, &comma, unit, &ignored) == 0;
}

double profile_number(const struct profile *profile, const char *cell)
{
	struct numeral_unit unit;
	double value;

	return read_cell(profile, cell, &value, &unit) ? value : NAN;
}

/* Returns the unit of most numbers, by the Boyer-Moore majority vote. */
static struct numeral_unit find_unit(const struct profile *profile, size_t at)
{
	struct numeral_unit best = { 0 }, unit;
	size_t lead = 0, voters = 0, words = 0;
	struct error ignored;
	double value;

	for (size_t i = 0; i < profile->count && voters < UNIT_VOTERS && words < ENOUGH_WORDS;
	     i++) {
		bool parsed = read_cell(profile, profile->records[i].fields[at], &value, &unit);

		words += !parsed;
		if (!parsed || isnan(value))
			continue;
		voters++;
		if (lead == 0)
			best = unit;
		lead = numeral_unit_merge(&best, &unit, &ignored) == 0 ? lead + 1 : lead - 1;
	}
	return best;
}

struct tally {
	struct missing_range range;
	size_t lowest_times, highest_times;
	double levels[MANY_LEVELS + 1];
	size_t level_count;
	char *words[FEW_WORDS];
	bool is_date[FEW_WORDS], has_unit[FEW_WORDS]; /* of each word */
	size_t word_count;
	size_t nones; /* missing among numbers, but a value among words */
};

static void count_number(struct column_profile *column, struct tally *tally, const char *cell,
			 double value)
{
	size_t i = 0;

	column->numbers++;
	column->whole = column->whole && value == floor(value);
	column->codes = column->codes || (column->whole && label_is_code(cell));
	if (strchr(cell, ','))
		column->decimals[numeral_decimal(cell)]++;
	else if (!column->decimals[DECIMAL_POINT] && strchr(cell, '.') &&
		 numeral_decimal(cell) != DECIMAL_AUTO)
		column->decimals[numeral_decimal(cell)]++;
	tally->lowest_times = value < tally->range.lowest
				      ? 1
				      : tally->lowest_times + (value == tally->range.lowest);
	tally->highest_times = value > tally->range.highest
				       ? 1
				       : tally->highest_times + (value == tally->range.highest);
	missing_range_add(&tally->range, value);
	if (tally->level_count == ARRAY_SIZE(tally->levels))
		return;
	while (i < tally->level_count && tally->levels[i] != value)
		i++;
	if (i == tally->level_count)
		tally->levels[tally->level_count++] = value;
}

static void count_word(struct column_profile *column, struct tally *tally, char *cell,
		       bool has_unit)
{
	bool is_date = date_matches(cell);

	column->dates += is_date;
	column->other_units += has_unit;
	if (column->words++ == 0)
		column->odd = cell;
	if (tally->word_count == FEW_WORDS)
		return;
	tally->is_date[tally->word_count] = is_date;
	tally->has_unit[tally->word_count] = has_unit;
	tally->words[tally->word_count++] = cell;
}

/* Counts the cell if it is one of the column's first words, which avoids parsing it again. */
static bool count_known_word(struct column_profile *column, const struct tally *tally,
			     const char *cell)
{
	for (size_t i = 0; i < tally->word_count; i++)
		if (strcmp(tally->words[i], cell) == 0) {
			column->dates += tally->is_date[i];
			column->other_units += tally->has_unit[i];
			column->words++;
			return true;
		}
	return false;
}

/* Any repeated negative integer, such as -200, may also mark missing values. */
static void find_sentinel(struct column_profile *column, const struct tally *tally)
{
	const struct missing_range *range = &tally->range;
	bool repeated = range->lowest <= -9 && range->lowest == floor(range->lowest) &&
			tally->lowest_times >= 3;

	if (tally->level_count < 3)
		return;
	column->sentinel = missing_range_sentinel(range, repeated);
	if (column->sentinel != 0)
		column->sentinels = column->sentinel == range->lowest ? tally->lowest_times
								      : tally->highest_times;
}

static void count_cell(const struct profile *profile, struct column_profile *column,
		       struct tally *tally, char *cell)
{
	struct numeral_unit unit;
	struct error ignored;
	double value;

	if (count_known_word(column, tally, cell))
		return;
	if (*cell && tally->word_count > MAX_MARKERS &&
	    column->words > ENOUGH_WORDS + 10 * column->numbers) {
		/* Parsing text is slow, so assume that the column continues as it began. */
		column->dates += 2 * column->dates > column->words;
		column->other_units += 2 * column->other_units > column->words;
		column->words++;
	} else if (!read_cell(profile, cell, &value, &unit) ||
		   (unit.text[0] && date_in_words(cell))) {
		count_word(column, tally, cell, false);
	} else if (isnan(value)) {
		column->missing++;
		tally->nones += strcasecmp(cell, "none") == 0;
	} else if (numeral_unit_merge(&column->unit, &unit, &ignored) == 0) {
		count_number(column, tally, cell, value);
	} else {
		count_word(column, tally, cell, true);
	}
}

static void count_columns(struct profile *profile, struct tally *tallies)
{
	for (size_t at = 0; at < profile->width; at++) {
		struct column_profile *column = &profile->columns[at];

		*column = (struct column_profile){ .name = column->name,
						   .nameless = column->nameless,
						   .strings = column->strings,
						   .categories = column->categories,
						   .unit = find_unit(profile, at),
						   .whole = true };
		tallies[at] = (struct tally){ .range = missing_range_empty };
	}
	for (size_t i = 0; i < profile->count; i++)
		for (size_t at = 0; at < profile->width; at++)
			count_cell(profile, &profile->columns[at], &tallies[at],
				   profile->records[i].fields[at]);
	for (size_t at = 0; at < profile->width; at++) {
		struct column_profile *column = &profile->columns[at];

		if (column->words && !column->numbers) {
			column->missing -= tallies[at].nones;
			column->words += tallies[at].nones;
		}
		column->lowest = tallies[at].range.lowest;
		column->highest = tallies[at].range.highest;
		find_sentinel(column, &tallies[at]);
	}
}

/* True for a usual marker of missing values, such as "unknown", "***", or -9999 without a unit. */
static bool is_marker(const char *word)
{
	static const char *const markers[] = { "unknown",	"unk",	     "missing", "n.a.",
					       "n/d",		"nd",	     "n.d.",	"tbd",
					       "not available", "undefined", "no data", "error",
					       "not reported",	"k.a.",	     "\u2013",	"\u2014" };
	const char *at = word;

	for (size_t i = 0; i < ARRAY_SIZE(markers); i++)
		if (suggest_same(word, markers[i]))
			return true;
	while (ispunct((unsigned char)*at))
		at++;
	return !*at || (strncmp(word, "-99", 3) == 0 && !word[strspn(word, "-9.0")]);
}

static bool is_class_name(const struct profile *profile, const char *word)
{
	for (size_t i = 0; profile->classes && i < profile->count; i++)
		if (strcmp(profile->records[i].fields[profile->classes - 1], word) == 0)
			return true;
	return false;
}

/* Words among a few distinct numbers, as in "2, 4, more", are categories of their own. */
static bool has_only_markers(const struct profile *profile, const struct column_profile *column,
			     const struct tally *tally)
{
	bool rare = 20 * column->words <= column->numbers ||
		    (column->words == 1 && column->numbers >= 5);
	bool usual = true, continuous = tally->level_count > FEW_LEVELS;
	double value;

	if (!column->numbers || tally->word_count > MAX_STRAYS)
		return false;
	for (size_t i = 0; i < tally->word_count; i++) {
		const char *word = tally->words[i];

		if (is_marker(word))
			continue;
		/* The na_values apply to all columns, and "50%" would match every 50. */
		if (is_class_name(profile, word) ||
		    numeral_read(&value, word, DECIMAL_POINT, IGNORE_ERROR) == 0)
			return false;
		usual = false;
	}
	if (usual)
		return rare || continuous;
	if (tally->word_count > MAX_MARKERS || column->other_units)
		return continuous && 50 * column->words <= column->numbers;
	return rare ? continuous
		    : tally->level_count > MANY_LEVELS && column->words <= column->numbers;
}

void profile_add_na(struct profile *profile, char *cell)
{
	size_t count = profile->rules.na_count;

	if (count == NUMERAL_MAX_NA || numeral_is_na(cell, &profile->rules) ||
	    !setting_is_text(cell))
		return;
	profile->na[count] = cell;
	numeral_set_na(&profile->rules, profile->na, count + 1, IGNORE_ERROR);
}

void profile_count_values(struct profile *profile)
{
	SCOPED_FREE struct tally *tallies = xcalloc(profile->width, sizeof(*tallies));

	profile->rules.na_count = profile->na_given;
	count_columns(profile, tallies);
	for (size_t at = 0; at < profile->width; at++)
		if (has_only_markers(profile, &profile->columns[at], &tallies[at]))
			for (size_t i = 0; i < tallies[at].word_count; i++)
				profile_add_na(profile, tallies[at].words[i]);
	if (profile->rules.na_count > profile->na_given)
		count_columns(profile, tallies);
}
