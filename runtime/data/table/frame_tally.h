/* Counts over the records of a file, and the checks that are possible only at its end. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_FRAME_TALLY_H
#define DSTRAIN_RUNTIME_DATA_TABLE_FRAME_TALLY_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/error.h"
#include "runtime/data/table/missing.h"

struct buf;
struct frame;
struct table_params;

/* Counts over the records of a slice or a file. */
struct frame_tally {
	size_t records, dropped;
	double *sums; /* [numbers] of all records but the last; missing values count as 0 */
	double *last; /* [numbers] the last record, which may be a row of totals */
	struct missing_range *ranges; /* [numbers + 1]; the last is for a regression target */
	struct column_tally {
		size_t missing,
			missing_line; /* count of missing values, and the line of the first */
		bool whole;	      /* has a number without a decimal separator */
		char pointed[32];     /* first value whose point may be a thousands separator */
		size_t pointed_line;
	} * columns; /* [width] */
	size_t last_line;
	bool last_dropped;
	/* The first regression target that is invalid, and the first that needs a decimal point to
	 * be confirmed. Whether they are errors is known only at the end of the file. */
	struct target_fault {
		size_t line; /* 0: none */
		struct error err;
	} invalid, ambiguous;
};

void frame_tally_reset(struct frame_tally *tally, const struct frame *file);
/* Adds the tally of the records that follow. */
void frame_tally_add(struct frame_tally *tally, const struct frame_tally *more,
		     const struct frame *file);
void frame_tally_release(struct frame_tally *tally);

/* Fails if a point in a column's numbers may be either separator. */
int frame_tally_check_points(const struct frame_tally *tally, const struct frame *file,
			     struct error *err);
/* Fails if a regression target is invalid or ambiguous. */
int frame_tally_check_targets(const struct frame_tally *tally, const struct frame *file,
			      struct error *err);
/* Fails if data.missing forbids the missing values of a file, or if no row is left. Otherwise notes
 * the number of dropped rows. */
int frame_tally_check_missing(const struct frame_tally *tally, const struct frame *file,
			      const struct table_params *params, struct buf *notes,
			      struct error *err);
/* Warns about numbers such as -9999 that lie far outside the others of their column. */
void frame_tally_note_sentinels(const struct frame_tally *tally, const struct frame *file,
				bool regress, struct buf *notes);

#endif
