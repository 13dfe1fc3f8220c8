/* Parser of numbers as people and spreadsheets write them. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_NUMERAL_H
#define DSTRAIN_RUNTIME_DATA_TEXT_NUMERAL_H

#include <stdbool.h>

struct error;

/* Decimal separator. AUTO: detected for each number, where it is unambiguous. */
enum decimal { DECIMAL_AUTO, DECIMAL_POINT, DECIMAL_COMMA };

/* Fast path: parses digits at the start of `text`, with an optional sign and decimal point. Returns
 * the end, or NULL if there are no digits or too many to convert exactly. */
const char *numeral_short(const char *text, double *out);

/*
 * Parses one finite number. Accepts exponents, thousands separators, leading and trailing signs,
 * negative numbers in parentheses, full-width digits, percent signs (50% is 50), and true and false
 * as 1 and 0. An error names the invalid part.
 */
int numeral_read(double *out, const char *text, enum decimal decimal, struct error *err);

/* Checks that a column uses percent signs consistently, because spreadsheets may save 50% as 0.5.
 * *column is 1 if earlier values had the sign, -1 if they did not, and 0 before the first value. */
int numeral_match_percent(const char *text, signed char *column, struct error *err);

/* Returns the decimal separator of `text`, or DECIMAL_AUTO if it has none, is ambiguous or is not a
 * number. */
enum decimal numeral_decimal(const char *text);

/* True if `text` is mostly digits, with at least two date or time separators. */
bool numeral_is_date(const char *text);

/* True if `text` denotes a missing value, such as "", "NA", "?" or a spreadsheet error. */
bool numeral_missing(const char *text);

#endif
