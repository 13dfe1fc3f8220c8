/* Row operations on frames: concatenating files and splitting off test rows. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_FRAME_ROWS_H
#define DSTRAIN_RUNTIME_DATA_TABLE_FRAME_ROWS_H

#include <stdbool.h>
#include <stddef.h>

struct frame;

void frame_reserve(struct frame *frame, size_t capacity); /* in rows */
void frame_copy_row(struct frame *to, size_t row, const struct frame *from, size_t i);
/* Moves all rows of `more` to the end of `frame`; their columns must match. An empty `frame` takes
 * over `more` entirely. */
void frame_join(struct frame *frame, struct frame *more);
/* Moves the held-out rows to `out`. Their strings stay in `frame`, which must outlive `out`. */
void frame_split(struct frame *frame, const bool *held, struct frame *out);

#endif
