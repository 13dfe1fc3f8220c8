/* Rows of tables: several files as one table, and a table as two. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_FRAME_ROWS_H
#define DSTRAIN_RUNTIME_DATA_TABLE_FRAME_ROWS_H

#include <stdbool.h>
#include <stddef.h>

struct frame;

void frame_make_room(struct frame *frame, size_t room); /* for that many rows */
void frame_copy_row(struct frame *to, size_t row, const struct frame *from, size_t i);
/* Moves all rows of `more`, whose columns match those of `frame`, to its end. An empty frame takes
 * over the whole one. */
void frame_join(struct frame *frame, struct frame *more);
/* Moves the rows that are held to `out`; their words stay in `frame`, which has to outlive it. */
void frame_split(struct frame *frame, const bool *held, struct frame *out);

#endif
