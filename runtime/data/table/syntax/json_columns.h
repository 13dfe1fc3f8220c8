/* Chooses the columns of a table in JSON Lines from its first records. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_JSON_COLUMNS_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_JSON_COLUMNS_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/text/vocabulary.h"

struct buf;
struct error;
struct table_layout;

/* Nested fields are named "a.b", and the elements of an array "a.0". Zeroed is valid and empty. */
struct json_columns {
	struct vocabulary names;   /* the ID is the column */
	struct vocabulary ignored; /* fields that are skipped with all that they contain */
};

/* `text` holds the first whole lines. Appends a line to `notes` for each field that is left out. */
int json_columns_find(struct json_columns *out, const struct table_layout *layout, const char *text,
		      size_t length, struct buf *notes, struct error *err);
/* True if data.fields is empty, or lists the field or an object that contains it. */
bool json_columns_selects(const struct table_layout *layout, const char *name);
/* True if the model, which the layout must have, uses the field or a part of it. */
bool json_columns_needs(const struct table_layout *layout, const char *name);
void json_columns_release(struct json_columns *columns);

#endif
