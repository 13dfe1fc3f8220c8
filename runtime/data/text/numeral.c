/* Parser of numbers as people and spreadsheets write them. */
#include "runtime/data/text/numeral.h"

#include <ctype.h>
#include <float.h>
#include <math.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/units.h"
#include "lib/base/utf8.h"
#include "runtime/data/text/date.h"

enum { MOST = 64 }; /* bytes of a number in ASCII */

static bool is_digit(char c)
{
	return c >= '0' && c <= '9';
}

static const double powers_of_ten[] = { 1,    1e1,  1e2,  1e3,	1e4,  1e5,  1e6,  1e7,
					1e8,  1e9,  1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
					1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22 };

/*
 * Returns number / 10^places, correctly rounded, for number > 0 and places <= 27. The quotient by
 * 5^places is computed to at least 63 bits, and its last bit records a remainder, so that the
 * conversion to double rounds as the exact value would.
 */
static double divide_exactly(uint64_t number, int places)
{
	__extension__ unsigned __int128 dividend;
	uint64_t divisor = 1, quotient, power = 5;
	int up = __builtin_clzll(number), down;

	for (int left = places; left; left >>= 1, power *= power)
		divisor *= left & 1 ? power : 1;
	down = __builtin_clzll(divisor);
	divisor <<= down;
	dividend = number << up;
	dividend <<= 63;
	quotient = (uint64_t)(dividend / divisor);
	quotient |= quotient * divisor != (uint64_t)dividend;
	return ldexp((double)quotient, down - up - 63 - places);
}

static const char *read_digits(const char *at, uint64_t *number)
{
	uint64_t sum = *number; /* wraps if there are too many */

	for (; is_digit(*at); at++)
		sum = sum * 10 + (uint64_t)(*at - '0');
	*number = sum;
	return at;
}

/* Subtracts an exponent of up to three digits from *places, if there is one. */
static const char *read_exponent(const char *at, ptrdiff_t *places)
{
	const char *digits = at + 1 + (at[1] == '-' || at[1] == '+'), *end;
	uint64_t exponent = 0;

	end = read_digits(digits, &exponent);
	if (end == digits || end - digits > 3)
		return at;
	*places += at[1] == '-' ? (ptrdiff_t)exponent : -(ptrdiff_t)exponent;
	return end;
}

const char *numeral_short(const char *text, double *out)
{
	const char *start = text + (*text == '-' || *text == '+'), *at;
	uint64_t number = 0, bits;
	ptrdiff_t digits, places = 0;
	double value;

	at = read_digits(start, &number);
	digits = at - start;
	if (*at == '.') {
		at = read_digits(at + 1, &number);
		places = at - start - digits - 1;
		digits += places;
	}
	for (; digits > 19 && (*start == '0' || *start == '.'); start++)
		digits -= *start == '0';
	if (digits == 0 || digits > 19)
		return NULL;
	if ((*at | 0x20) == 'e')
		at = read_exponent(at, &places);
	if (number <= 1ull << 53 && places >= 0 && places <= 22) /* both are exact as doubles */
		value = (double)(int64_t)number / powers_of_ten[places];
	else if (number <= 1ull << 53 && places < 0 && places >= -22)
		value = (double)(int64_t)number * powers_of_ten[-places];
	else if (number > 0 && places >= 0 && places <= 27)
		value = divide_exactly(number, (int)places);
	else
		return NULL;
	memcpy(&bits, &value, sizeof(bits)); /* a branch on the sign would be mispredicted */
	bits |= (uint64_t)(*text == '-') << 63;
	memcpy(out, &bits, sizeof(bits));
	return at;
}

/* ASCII equivalent of a character in numbers; 0: not part of a number. */
static char plain(uint32_t code)
{
	if (code >= 0xff10 && code <= 0xff19) /* full-width digits */
		return (char)('0' + (code - 0xff10));
	switch (code) {
	case 0xff0c: return ',';
	case 0xff0e: return '.';
	case 0xff0d:
	case 0x2212: return '-'; /* minus sign */
	case 0xa0:
	case 0x2009:
	case 0x202f: return ' '; /* spaces between thousands */
	case 0x2019: return '\'';
	default: return code < 0x80 ? (char)code : '\0';
	}
}

/* Converts to ASCII with a leading sign; false: not a number. */
static bool spell(char out[MOST], const char *text)
{
	size_t length = strlen(text), used = 1, taken;
	uint32_t code;

	for (; length > 0; text += taken, length -= taken) {
		taken = utf8_next((const unsigned char *)text, length, &code);
		if (taken == 0 || used + 2 >= MOST || !plain(code))
			return false;
		out[used++] = plain(code);
	}
	if (used > 2 && out[used - 1] == '%')
		used -= out[used - 2] == ' ' ? 2 : 1;
	out[used] = '\0';
	out[0] = '+';
	if (used > 2 && out[1] == '(' && out[used - 1] == ')') {
		out[0] = '-';
		out[used - 1] = '\0';
		memmove(out + 1, out + 2, used - 2);
	} else if (used > 2 && out[used - 1] == '-' && is_digit(out[used - 2])) {
		out[0] = '-';
		out[used - 1] = '\0';
	} else if (out[1] == '-' || out[1] == '+') {
		memmove(out, out + 1, used);
	}
	return true;
}

/* Digits in groups of three with one separator between them, as in 1,234,567. */
static bool is_grouped(const char *number, size_t length)
{
	size_t first = strspn(number, "0123456789");

	if (first == 0 || first > 3 || first >= length || (length - first) % 4 != 0)
		return false;
	for (size_t i = first; i < length; i += 4)
		if (number[i] != number[first] || strspn(number + i + 1, "0123456789") < 3)
			return false;
	return strchr(",.' ", number[first]) != NULL;
}

/* Detects the decimal separator of a normalised number, up to its exponent. */
static enum decimal mark_of(const char *number)
{
	size_t length = strcspn(number + 1, "eE");
	const char *body = number + 1, *comma = NULL, *point = NULL;
	size_t commas = 0, points = 0;
	const char *last;

	for (size_t i = 0; i < length; i++) {
		if (body[i] == ',') {
			comma = body + i;
			commas++;
		} else if (body[i] == '.') {
			point = body + i;
			points++;
		} else if (!is_digit(body[i]) && !strchr("' ", body[i])) {
			return DECIMAL_AUTO;
		}
	}
	if (commas && points)
		return comma > point ? DECIMAL_COMMA : DECIMAL_POINT;
	if (commas + points == 0)
		return DECIMAL_AUTO;
	last = commas ? comma : point;
	if (commas + points == 1 &&
	    (last != body + length - 4 || last == body || last > body + 3 || *body == '0'))
		return commas ? DECIMAL_COMMA : DECIMAL_POINT;
	if (commas + points > 1 && is_grouped(body, length))
		return commas ? DECIMAL_POINT : DECIMAL_COMMA;
	return DECIMAL_AUTO;
}

/* Returns the length of the currency at the start of `text`, or 0. Other prefixes are not units:
 * "A17" is a code. */
static size_t currency_length(const char *text)
{
	static const char *const codes[] = { "USD", "EUR", "GBP", "CHF", "JPY", "CNY", "RMB", "INR",
					     "CAD", "AUD", "NZD", "SGD", "HKD", "BRL", "MXN", "SEK",
					     "NOK", "DKK", "PLN", "CZK", "RUB", "ZAR", "AED", "KRW",
					     "Rs.", "Rs",  "Rp",  "kr.", "kr",	"Fr." };
	size_t letters = 0, length;
	uint32_t code = 0;

	while (letters < 3 && text[letters] >= 'A' && text[letters] <= 'Z') /* "US$", "R$" */
		letters++;
	length = utf8_next((const unsigned char *)text + letters, strlen(text + letters), &code);
	if (length && (code == '$' || (code >= 0xa2 && code <= 0xa5) || code == 0xe3f ||
		       (code >= 0x20a0 && code <= 0x20cf) || code == 0xffe5))
		return letters + length;
	for (size_t i = 0; isalpha((unsigned char)*text) && i < ARRAY_SIZE(codes); i++)
		if (strncmp(text, codes[i], strlen(codes[i])) == 0)
			return strlen(codes[i]);
	return 0;
}

/* Skips the characters whose ASCII equivalent is in `set`. */
static const char *skip(const char *at, const char *set)
{
	for (size_t length; *at; at += length) {
		uint32_t code;

		length = utf8_next((const unsigned char *)at, strnlen(at, 4), &code);
		if (length == 0 || !plain(code) || !strchr(set, plain(code)))
			break;
	}
	return at;
}

/* True for text such as "kg", "km/h", "sq ft" or "m2". */
static bool is_unit(const char *text, size_t length)
{
	for (size_t i = 0; i < length; i++) {
		unsigned char c = (unsigned char)text[i];

		if (!isalpha(c) && c < 0x80 && !strchr(i ? "$/ .^" : "$/", c) &&
		    !(i > 0 && i + 1 == length && (c == '2' || c == '3')))
			return false;
	}
	return true;
}

/* Separates a leading currency and a trailing unit from the number. False if there is neither. */
static bool split_unit(const char *text, char number[MOST], struct numeral_unit *unit)
{
	const char *currency = skip(text, "(+-");
	size_t before = currency_length(currency), after, digits;
	const char *start = skip(currency + before, " "), *rest = skip(start, "+-(");
	bool closes;

	rest = skip(rest, "0123456789.,' ");
	if ((*rest == 'e' || *rest == 'E') &&
	    is_digit(rest[1 + (rest[1] == '-' || rest[1] == '+')]))
		rest = skip(rest + 2, "0123456789 ");
	after = strlen(rest);
	closes = after && (rest[after - 1] == ')' || (before && rest[after - 1] == '-'));
	after -= closes;
	if (before + after == 0 || before + after + 1 >= sizeof(unit->text) ||
	    (size_t)(rest - text) + 1 >= MOST || !is_unit(rest, after))
		return false;
	for (digits = 0; start + digits < rest && skip(start + digits, " ") != rest;)
		digits++;
	snprintf(number, MOST, "%.*s%.*s%.1s", (int)(currency - text), text, (int)digits, start,
		 rest + after);
	snprintf(unit->text, sizeof(unit->text), "%.*s%s%.*s", (int)before, currency,
		 before && after ? " " : "", (int)after, rest);
	return digits > 0;
}

/* Spreadsheets pad numbers with spaces, even within quotes. Returns `text` or `out`. */
static const char *trim(char out[MOST], const char *text)
{
	size_t length = strlen(text += strspn(text, " "));

	while (length > 0 && text[length - 1] == ' ')
		length--;
	if (!text[length] || length >= MOST)
		return text;
	out[length] = '\0';
	return memcpy(out, text, length);
}

enum decimal numeral_decimal(const char *text)
{
	char number[MOST], bare[MOST], trimmed[MOST];
	struct numeral_unit unit;

	text = trim(trimmed, text);
	return spell(number, split_unit(text, bare, &unit) ? bare : text) ? mark_of(number)
									  : DECIMAL_AUTO;
}

/* Removes thousands separators, and changes the decimal separator to a point. */
static bool simplify(char *number, char decimal)
{
	size_t whole = strcspn(number + 1, (char[]){ decimal, 'e', 'E', '\0' });
	char *to = number + 1, *rest = number + 1 + whole;

	if (strspn(number + 1, "0123456789") < whole && !is_grouped(number + 1, whole))
		return false;
	for (const char *from = number + 1; from < rest; from++)
		if (is_digit(*from))
			*to++ = *from;
	if (*rest == decimal)
		*rest = '.';
	memmove(to, rest, strlen(rest) + 1);
	return strspn(number + 1, "0123456789.eE+-") == strlen(number + 1);
}

static int numeral_refuse(const char *text, const char *number, enum decimal decimal,
			  struct error *err)
{
	bool marks = strspn(number + 1, "0123456789., '") == strlen(number + 1);

	if (date_matches(text) && !is_grouped(number + 1, strlen(number + 1)))
		return error_set(
			err, "'%s' is a date or time, not a number; add its column to data.omit",
			text);
	if (marks && decimal != DECIMAL_AUTO && strpbrk(number, ".,"))
		return error_as(
			err, ERROR_DECIMAL,
			"cannot parse '%s' as a number with a decimal %s; check data.decimal", text,
			decimal == DECIMAL_COMMA ? "comma" : "point");
	return error_as(err, ERROR_NOT_NUMBER, "'%s' is not a finite number", text);
}

int numeral_read(double *out, const char *text, enum decimal decimal, struct error *err)
{
	const char *end = decimal == DECIMAL_COMMA ? NULL : numeral_short(text, out);
	char number[MOST] = "";

	if (end && !*end)
		return 0;
	*out = strcasecmp(text, "true") == 0;
	if (*out == 1 || strcasecmp(text, "false") == 0)
		return 0;
	if (!spell(number, text) || !is_digit(number[strcspn(number, "0123456789")]))
		return error_as(err, ERROR_NOT_NUMBER, "'%s' is not a finite number", text);
	if (decimal == DECIMAL_AUTO && mark_of(number) == DECIMAL_COMMA)
		return error_as(err, ERROR_DECIMAL, "'%s' has %s; set data.decimal: comma", text,
				strchr(number, ',') ? "a decimal comma"
						    : "points as thousands separators");
	if (decimal == DECIMAL_AUTO && mark_of(number) == DECIMAL_AUTO &&
	    is_grouped(number + 1, strlen(number + 1)) && strchr(number, ','))
		return error_as(err, ERROR_DECIMAL,
				"cannot tell whether '%s' uses ',' as a decimal or thousands "
				"separator; set data.decimal to 'point' or 'comma'",
				text);
	if (!simplify(number, decimal == DECIMAL_COMMA ? ',' : '.') ||
	    units_real(out, number, err) < 0)
		return numeral_refuse(text, number, decimal, err);
	return 0;
}

bool numeral_missing(const char *text)
{
	static const char *const words[] = { "",     "?",    "na",  "n/a",   "nan", "null",
					     "none", "nil",  "-",   "--",    ".",   "<na>",
					     "-nan", "#n/a", "#na", "(null)" };

	if (is_digit(text[*text == '-']))
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(words); i++)
		if ((*text | 0x20) == (*words[i] | 0x20) && strcasecmp(text, words[i]) == 0)
			return true;
	/* Spreadsheet errors such as #DIV/0! are in capitals in every language. */
	return text[0] == '#' && strchr("!?", text[strlen(text) - 1]) &&
	       !strpbrk(text, " abcdefghijklmnopqrstuvwxyz");
}

/* Adds the markers that are missing only in a numeric column: database dumps write \N. */
static bool is_missing_number(const char *text, const struct numeral_rules *rules)
{
	const char *word = text + (*text == '-' || *text == '+');

	for (size_t i = 0; i < rules->na_count; i++)
		if (strcmp(text, rules->na[i]) == 0)
			return true;
	return !is_digit(*word) &&
	       (numeral_missing(text) || strcmp(text, "\\N") == 0 || strcasecmp(word, "inf") == 0 ||
		strcasecmp(word, "infinity") == 0 ||
		(rules->legacy && *text == '#' && strpbrk(text, "!?")));
}

int numeral_set_na(struct numeral_rules *rules, char *const *values, size_t count,
		   struct error *err)
{
	if (count > NUMERAL_MAX_NA)
		return error_set(err, "data.na_values has %zu entries; the limit is %d", count,
				 NUMERAL_MAX_NA);
	rules->na = values;
	rules->na_count = count;
	for (size_t i = 0; i < count; i++)
		if (isalpha((unsigned char)values[i][0]) ||
		    numeral_read(&rules->na_numbers[i], values[i], DECIMAL_POINT, IGNORE_ERROR) < 0)
			rules->na_numbers[i] = NAN;
	return 0;
}

static bool is_na_number(double value, const struct numeral_rules *rules)
{
	for (size_t i = 0; i < rules->na_count; i++)
		if (value == rules->na_numbers[i])
			return true;
	return false;
}

bool numeral_is_na(const char *text, const struct numeral_rules *rules)
{
	struct error ignored;
	double value;

	for (size_t i = 0; i < rules->na_count; i++)
		if (strcmp(text, rules->na[i]) == 0)
			return true;
	return rules->na_count && !isalpha((unsigned char)*text) &&
	       numeral_read(&value, text, rules->decimal, &ignored) == 0 &&
	       is_na_number(value, rules);
}

struct numeral_unit numeral_unit_of(const char *text)
{
	struct numeral_unit unit = { .known = true, .fixed = true };

	snprintf(unit.text, sizeof(unit.text), "%s", text ? text : "");
	return unit;
}

/* "days" is the plural of "day", but "ms" is not that of "m". */
static bool is_plural(const char *plural, const char *singular)
{
	size_t length = strlen(singular);

	return length > 1 && strncmp(plural, singular, length) == 0 &&
	       strcmp(plural + length, "s") == 0;
}

static bool is_currency(const struct numeral_unit *unit)
{
	return unit->text[0] && !unit->text[currency_length(unit->text)];
}

static bool adopt_unit(struct numeral_unit *unit, const struct numeral_unit *other)
{
	if (!unit->known || (!unit->text[0] && !unit->fixed && is_currency(other)))
		*unit = *other;
	if (!other->text[0] && is_currency(unit))
		return true;
	return strcmp(unit->text, other->text) == 0 || is_plural(unit->text, other->text) ||
	       is_plural(other->text, unit->text);
}

int numeral_unit_merge(struct numeral_unit *unit, const struct numeral_unit *other,
		       struct error *err)
{
	if (!other->known || adopt_unit(unit, other))
		return 0;
	return error_set(err, "the values have different units, '%s' and '%s'; convert them to one",
			 unit->text, other->text);
}

static int refuse_unit(const char *text, const char *found, const char *expected, struct error *err)
{
	if (strcmp(found, "%") == 0 || strcmp(expected, "%") == 0)
		return error_set(err,
				 "'%s' has %s percent sign, unlike other values of this column or "
				 "of the training data",
				 text, *found == '%' ? "a" : "no");
	if (!*expected)
		return error_set(err,
				 "'%s' is not a plain number, unlike other values of this column "
				 "or of the training data; correct it, or add it to data.na_values",
				 text);
	return error_set(err,
			 "'%s' is not in '%s', unlike other values of this column or of the "
			 "training data; convert the column to one unit",
			 text, expected);
}

/* Spreadsheets' accounting format writes zero as a currency and a dash. */
static bool is_accounting_zero(const char *text, struct numeral_unit *unit)
{
	const char *dash = strchr(text, '-');
	char zero[MOST], number[MOST];

	if (!dash || strlen(text) >= MOST || strpbrk(text, "0123456789"))
		return false;
	snprintf(zero, sizeof(zero), "%.*s0%s", (int)(dash - text), text, dash + 1);
	return split_unit(zero, number, unit) && strcmp(number, "0") == 0 && is_currency(unit);
}

/* Parses anything but a short plain number, and sets its unit. */
static int read_quantity(double *out, const char *text, enum decimal decimal,
			 struct numeral_unit *unit, struct error *err)
{
	char number[MOST];

	if (is_accounting_zero(text, unit)) {
		*out = 0;
		return 0;
	}
	if (split_unit(text, number, unit)) {
		if (numeral_read(out, number, decimal, err) == 0)
			return 0;
		if (err->kind == ERROR_DECIMAL)
			return -1;
	}
	*unit = (struct numeral_unit){ .known = true, .text = { strchr(text, '%') ? '%' : '\0' } };
	if (numeral_read(out, text, decimal, err) == 0)
		return 0;
	if (err->kind != ERROR_NOT_NUMBER)
		return -1;
	if (strpbrk(text, "0123456789"))
		return error_append(
			err, "; correct it, or list missing-value markers in data.na_values");
	err->kind = ERROR_CATEGORY;
	if (strcasecmp(text, "yes") == 0 || strcasecmp(text, "no") == 0)
		return error_append(
			err, "; write true or false, or train with the column in data.categorical");
	return error_append(err, "; list non-numeric columns in data.categorical, data.text or "
				 "data.omit, and missing-value markers in data.na_values");
}

int numeral_cell(double *out, const char *text, const struct numeral_rules *rules,
		 struct numeral_unit *unit, struct error *err)
{
	const char *end = numeral_short(text, out);
	struct numeral_unit found = { .known = true };
	char trimmed[MOST];

	if (!end || *end || (rules->decimal == DECIMAL_COMMA && strchr(text, '.'))) {
		*out = NAN;
		if (is_missing_number(text, rules))
			return 0;
		text = trim(trimmed, text);
		if (read_quantity(out, text, rules->decimal, &found, err) < 0)
			return -1;
	}
	if (is_na_number(*out, rules)) {
		*out = NAN;
		return 0;
	}
	if (fabs(*out) > FLT_MAX)
		return error_set(err, "'%s' is too large for float32", text);
	if ((unit->known && !unit->text[0] && !found.text[0]) || adopt_unit(unit, &found))
		return 0;
	return refuse_unit(text, found.text, unit->text, err);
}
