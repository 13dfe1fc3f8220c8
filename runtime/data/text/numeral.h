/* Parser of numbers as people and spreadsheets write them. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_NUMERAL_H
#define DSTRAIN_RUNTIME_DATA_TEXT_NUMERAL_H

#include <stdbool.h>

struct error;

/* Decimal separator. AUTO: detected for each number, where it is unambiguous. */
enum decimal { DECIMAL_AUTO, DECIMAL_POINT, DECIMAL_COMMA };

/* Fast path: reads digits at the start of `text`, with an optional sign and decimal point; returns
 * the end, or NULL if there are no digits or more than a quotient of doubles represents. */
const char *numeral_short(const char *text, double *out);

/*
 * Reads one finite number, with support for exponents, thousands separators, leading and trailing
 * signs, negative numbers in brackets, full-width digits, per cent signs (50% is 50), and true and
 * false as 1 and 0. An error names the invalid part.
 */
int numeral_read(double *out, const char *text, enum decimal decimal, struct error *err);

/* Spreadsheets store 50% as 0.5, and files of one table may have both. *column: 1: its numbers have
 * per cent signs, -1: none, 0: this is the first. */
int numeral_match_percent(const char *text, signed char *column, struct error *err);

/* Decimal separator of `text`; AUTO: not a number, no separator, or ambiguous. */
enum decimal numeral_decimal(const char *text);

/* True if `text` is mostly digits, with at least two separators of dates or times. */
bool numeral_is_date(const char *text);

/* True if `text` means a missing value: "", "NA", "?", an error of a spreadsheet and the like. */
bool numeral_missing(const char *text);

#endif
