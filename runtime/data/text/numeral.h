/* Parser of numbers as people and spreadsheets write them. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_NUMERAL_H
#define DSTRAIN_RUNTIME_DATA_TEXT_NUMERAL_H

#include <stdbool.h>
#include <stddef.h>

struct error;

/* Decimal separator. AUTO: detected for each number, where it is unambiguous. */
enum decimal { DECIMAL_AUTO, DECIMAL_POINT, DECIMAL_COMMA };

enum { NUMERAL_UNIT_SIZE = 24, NUMERAL_MAX_NA = 32 };

/* Parsing rules of a table. Read-only while parsing, so threads may share them. Zeroed is valid. */
struct numeral_rules {
	enum decimal decimal;
	bool legacy; /* data.version < 4: any text like "#...!" is a spreadsheet error */
	size_t na_count;
	char *const *na;		   /* [na_count] data.na_values; borrowed */
	double na_numbers[NUMERAL_MAX_NA]; /* their numeric values; NAN for text */
};

/* The unit that all numbers of a column share. Zeroed: the first number determines it. */
struct numeral_unit {
	bool known;
	bool fixed; /* from other data, so plain numbers cannot turn out to have a currency */
	char text[NUMERAL_UNIT_SIZE]; /* such as "$", "kg" or "%"; empty: plain numbers */
};

/* Sets data.na_values. Fails if there are more than NUMERAL_MAX_NA. */
int numeral_set_na(struct numeral_rules *rules, char *const *values, size_t count,
		   struct error *err);

/*
 * Parses a cell of a numeric column or a regression target. Sets *out to a number within the range
 * of float32, or to NAN if the value is missing. Fails if the cell is not a number or its unit
 * differs from *unit, which is written only while it is unknown or plain: a plain number is in the
 * column's currency. The error quotes the cell and names the remedy; the caller adds the file, line
 * and column.
 */
int numeral_cell(double *out, const char *text, const struct numeral_rules *rules,
		 struct numeral_unit *unit, struct error *err);

/* True if `text` equals an entry of data.na_values, as text or as a number. For class labels. */
bool numeral_is_na(const char *text, const struct numeral_rules *rules);

/* Returns a known unit, such as one from a schema. NULL or "": plain numbers. */
struct numeral_unit numeral_unit_of(const char *text);
/* Combines the units of two parts of a column. Fails if they differ. */
int numeral_unit_merge(struct numeral_unit *unit, const struct numeral_unit *other,
		       struct error *err);

/* Fast path: parses digits at the start of `text`, with an optional sign, decimal point and
 * exponent, to the same value as strtod. Returns the end, or NULL if there are no digits, more than
 * 19 significant ones, or the exponent is large. */
const char *numeral_short(const char *text, double *out);

/*
 * Parses one finite number. Accepts exponents, thousands separators, leading and trailing signs,
 * negative numbers in parentheses, full-width digits, percent signs (50% is 50), and true and false
 * as 1 and 0. An error names the invalid part.
 */
int numeral_read(double *out, const char *text, enum decimal decimal, struct error *err);

/* Returns the decimal separator of `text`, or DECIMAL_AUTO if it has none, is ambiguous or is not a
 * number. */
enum decimal numeral_decimal(const char *text);

/* True if `text` denotes a missing value, such as "", "NA", "?" or a spreadsheet error. */
bool numeral_missing(const char *text);

#endif
