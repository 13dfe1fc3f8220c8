/* Dialect of a file of delimited text, detected from its first lines. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_DIALECT_H
#define DSTRAIN_RUNTIME_DATA_TABLE_DIALECT_H

#include <stdbool.h>
#include <stddef.h>

/* "auto", "comma" and so on, NULL-terminated, and the characters of all but the first; ' ' stands
 * for one or more blanks. */
extern const char *const dialect_names[];
extern const char dialect_delimiters[];
const char *dialect_name(char delimiter); /* for messages; any may be told by a line, see below */

/* The delimiter that occurs equally often in most of the first lines; '\0': none. */
char dialect_delimiter(const char *text, const char *end, bool plain_quotes);

/* True if this is a line "sep=;", which declares the delimiter to spreadsheets. Then *next is the
 * next line, and *delimiter the character. */
bool dialect_told(const char *text, const char **next, char *delimiter);

#endif
