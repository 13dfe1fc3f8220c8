/* Converts the records of one slice of a table to rows of numbers and string IDs. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_FRAME_SLICE_H
#define DSTRAIN_RUNTIME_DATA_TABLE_FRAME_SLICE_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/frame_tally.h"
#include "runtime/data/table/syntax/table_slice.h"

/* Zeroed is valid and empty. */
struct frame_slice {
	struct table_slice text;
	char **fields; /* [count][width] */
	size_t *lines; /* [count] */
	size_t count, capacity;
	bool broken; /* the record after these is invalid: see `why` */
	struct error why;

	/* Set before parsing to the state at the start of the slice, and updated by it. */
	struct column *columns; /* [width]; borrow their names */
	struct numeral_rules rules;

	struct frame_tally tally;
	struct row_block block;
	struct vocabulary *strings; /* as in struct frame_rows, but with IDs local to the slice */
	size_t string_count;
	size_t *label_lines; /* first line of each class label */
	struct buf packed;   /* stored form of the numeric columns */
};

/* Splits slice->text into fields. */
void frame_slice_split(struct frame_slice *slice, size_t width);
/* Converts the fields, and may be repeated from another state. Of `file`, reads only what is
 * constant: the path, the column counts and the word splitter. */
int frame_slice_parse(struct frame_slice *slice, const struct frame *file,
		      const struct frame_source *source, struct error *err);
void frame_slice_release(struct frame_slice *slice);

#endif
