/* Detects the delimiter of a table from its first lines. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_DIALECT_H
#define DSTRAIN_RUNTIME_DATA_TABLE_DIALECT_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/text/numeral.h"

/* The separators of a file. Zeroed: unknown. */
struct table_dialect {
	char delimiter; /* '\0' before data.version 4, and for other syntaxes */
	enum decimal decimal;
	bool confirmed; /* the first numbers show a decimal separator */
	bool thousands; /* with decimal points: numbers may have commas between thousands */
};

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
