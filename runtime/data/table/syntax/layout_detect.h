/* Detects the layout of delimited text: its comments, header and first row of data. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_LAYOUT_DETECT_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_LAYOUT_DETECT_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct error;
struct table_layout;

/*
 * Completes a layout that has its name, params and model, from the first lines of the text.
 * `ended`: no more text follows. Sets *start to the offset of the data. Returns 1, or 0
 * if there is no record yet, or -1.
 */
int layout_detect(struct table_layout *layout, const struct buf *text, bool ended, size_t *start,
		  struct buf *notes, struct error *err);

#endif
