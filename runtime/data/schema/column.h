/* The columns of a table, and their roles. */
#ifndef DSTRAIN_RUNTIME_DATA_SCHEMA_COLUMN_H
#define DSTRAIN_RUNTIME_DATA_SCHEMA_COLUMN_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/schema/column_names.h"
#include "runtime/data/text/numeral.h"

struct error;

enum cell_kind { CELL_NUMBER, CELL_LABEL, CELL_CATEGORY, CELL_TEXT, CELL_OMITTED };

struct column {
	char *name; /* owned; NULL: the file has no header; "": its name in the header is empty */
	enum cell_kind kind;
	bool groups; /* has the keys that group or identify the rows; not a feature */
	size_t slot; /* index among the numeric columns, or among the word columns */
	struct numeral_unit unit;
};

struct column_text {
	char text[96];
};

static inline bool column_has_name(const struct column *column)
{
	return column->name && column->name[0];
}

static inline bool column_has_words(const struct column *column)
{
	return column->kind == CELL_CATEGORY || column->kind == CELL_TEXT;
}

/* Formats a column for a message: "column 'age'", or "column 3" for index 2 if `name` is NULL or
 * empty. The text is valid until the end of the full expression. */
struct column_text column_show(const char *name, size_t index);
/* Adds the column to an error. Returns -1. */
int column_blame(const char *name, size_t index, struct error *err);

/* Returns numeric columns with copies of names[width], which may be NULL. */
struct column *columns_new(char *const *names, size_t width);
void columns_free(struct column *columns, size_t width);
/* The caller releases the index, which borrows the names. */
struct column_names columns_index(const struct column *columns, size_t width);
/* Assigns slots from left to right, and counts the numeric columns and the word columns. */
void columns_assign_slots(struct column *columns, size_t width, size_t *numbers, size_t *words);
/* Sets `groups` in the column of the file `path` that has this name or number. */
int columns_mark_group(struct column *columns, size_t width, const char *path, const char *name,
		       struct error *err);

#endif
