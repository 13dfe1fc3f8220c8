/* Table columns: selects them by name or position, and matches test columns to training columns. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_COLUMN_H
#define DSTRAIN_RUNTIME_DATA_TABLE_COLUMN_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct error;
struct frame;
struct frame_params;

struct column_text {
	char text[96];
};

/* Formats a column for a message: "column 'age'", or "column 3" for index 2 if `name` is NULL or
 * empty. The text is valid until the end of the full expression. */
struct column_text column_show(const char *name, size_t index);

/* Sets up the columns of the training split: finds the label, applies the recipe's options, and
 * assigns slots. Columns that are already omitted stay omitted unless the recipe names them. */
int columns_choose(struct frame *frame, const struct frame_params *params, struct error *err);

/* Marks the column with this name or number as the key of the group split. */
int columns_mark_group(struct frame *frame, const char *name, struct error *err);

/* Gives each test column the kind and slot of the training column with the same name. Matches by
 * position if either file has no header or `by_position` is set. */
int columns_match(struct frame *frame, const struct frame *train, bool by_position,
		  struct buf *notes, struct error *err);

#endif
