/* Parser of numbers as people and spreadsheets write them. */
#include "runtime/data/text/numeral.h"

#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <strings.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/units.h"
#include "lib/base/utf8.h"

enum { MOST = 64 }; /* bytes of a number in ASCII */

static bool is_digit(char c)
{
	return c >= '0' && c <= '9';
}

const char *numeral_short(const char *text, double *out)
{
	static const double power[] = { 1,   1e1, 1e2,	1e3,  1e4,  1e5,  1e6,	1e7,
					1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15 };
	size_t digits = 0, behind = 0;
	uint64_t number = 0;
	const char *at = text + (*text == '-' || *text == '+');

	for (; is_digit(*at) && digits < ARRAY_SIZE(power); at++, digits++)
		number = number * 10 + (uint64_t)(*at - '0');
	if (*at == '.')
		for (at++; is_digit(*at) && digits < ARRAY_SIZE(power); at++, digits++, behind++)
			number = number * 10 + (uint64_t)(*at - '0');
	if (digits == 0 || digits >= ARRAY_SIZE(power))
		return NULL;
	*out = (double)number / power[behind];
	*out = *text == '-' ? -*out : *out;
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

int numeral_match_percent(const char *text, signed char *column, struct error *err)
{
	signed char here = strchr(text, '%') ? 1 : -1;

	if (*column == 0)
		*column = here;
	if (*column == here)
		return 0;
	return error_set(err,
			 "'%s' has %s percent sign, unlike other values of this column or of the "
			 "training data",
			 text, here > 0 ? "a" : "no");
}

enum decimal numeral_decimal(const char *text)
{
	char number[MOST];

	return spell(number, text) ? mark_of(number) : DECIMAL_AUTO;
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

bool numeral_is_date(const char *text)
{
	size_t digits = 0, marks = 0;

	for (const char *at = text; *at; at++) {
		digits += is_digit(*at);
		marks += strchr("-/:.", *at) != NULL;
	}
	return is_digit(*text) && marks > 1 && digits > 3 && digits + marks + 3 >= strlen(text);
}

static int numeral_refuse(const char *text, const char *number, enum decimal decimal,
			  struct error *err)
{
	bool marks = strspn(number + 1, "0123456789., '") == strlen(number + 1);

	if (numeral_is_date(text))
		return error_set(
			err, "'%s' is a date or time, not a number; add its column to data.omit",
			text);
	if (marks && decimal != DECIMAL_AUTO && strpbrk(number, ".,"))
		return error_set(
			err, "cannot parse '%s' as a number with a decimal %s; check data.decimal",
			text, decimal == DECIMAL_COMMA ? "comma" : "point");
	return error_set(err, "'%s' is not a finite number", text);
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
		return error_set(err, "'%s' is not a finite number", text);
	if (decimal == DECIMAL_AUTO && mark_of(number) == DECIMAL_COMMA)
		return error_set(err, "'%s' has %s; set data.decimal: comma", text,
				 strchr(number, ',') ? "a decimal comma"
						     : "points as thousands separators");
	if (decimal == DECIMAL_AUTO && mark_of(number) == DECIMAL_AUTO &&
	    is_grouped(number + 1, strlen(number + 1)) && strchr(number, ','))
		return error_set(err,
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

	if (is_digit(*text))
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(words); i++)
		if (strcasecmp(text, words[i]) == 0)
			return true;
	return text[0] == '#' && strpbrk(text, "!?") != NULL; /* such as #DIV/0! */
}
