/* Finds comments and the boundaries of records in a table's text, without splitting fields. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_BOUNDARY_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_BOUNDARY_H

#include <stdbool.h>
#include <stddef.h>

struct table_layout;

/* All texts are followed by a NUL, not necessarily at `end`. */

/* Returns the number of fields in one line, or 0 if it has an odd number of quotes. */
size_t boundary_line_width(const struct table_layout *layout, const char *line);
/* True if the line starts with "##", or with '#' and a blank or the line end. */
bool boundary_is_remark(const struct table_layout *layout, const char *line);
/* True if the line starts with '#' and cannot be a row of this table. */
bool boundary_is_comment(const struct table_layout *layout, const char *line);
/* Returns the end of the first record, or `end` if it is incomplete. */
const char *boundary_first(const struct table_layout *layout, const char *text, const char *end);
/* Returns the end of the last whole record in a text that starts with a record; `text` if none. */
const char *boundary_last(const struct table_layout *layout, const char *text, const char *end);
/* Returns the start of a record in whole lines from anywhere in a file, or `end` if in doubt. */
const char *boundary_resynchronise(const struct table_layout *layout, const char *text,
				   const char *end);

#endif
