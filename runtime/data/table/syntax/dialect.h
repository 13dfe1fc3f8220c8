/* Detects the delimiter of a table from its first lines. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_DIALECT_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_DIALECT_H

#include <stdbool.h>
#include <stddef.h>

/* Delimiter names ("auto", "comma", ...; NULL-terminated) and the characters for all names except
 * "auto". ' ' stands for a run of blanks. */
extern const char *const dialect_names[];
extern const char dialect_delimiters[];
const char *dialect_name(char delimiter); /* for messages; accepts any character */

/* Returns the delimiter that occurs equally often in most of the first lines, or '\0'. */
char dialect_delimiter(const char *text, const char *end, bool plain_quotes);

/* Returns true if `text` starts with a spreadsheet's delimiter declaration, such as "sep=;". Then
 * sets *next to the following line and *delimiter to the character. */
bool dialect_declared(const char *text, const char **next, char *delimiter);

#endif
