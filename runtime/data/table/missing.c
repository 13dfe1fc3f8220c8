/* Missing numbers of a table: an error, replaced by means, or dropped with their samples. */
#include "runtime/data/table/missing.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/data/table/column.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/frame_rows.h"
#include "runtime/data/table/label.h"

enum { LISTED = 5 };

static int refuse_missing(const struct frame *frame, struct error *err)
{
	struct buf text = { 0 };
	size_t listed = 0;

	for (size_t i = 0; i < frame->width; i++) {
		const struct column *column = &frame->columns[i];

		if (!column->missing || listed++ >= LISTED)
			continue;
		buf_addf(&text, "%s %s", listed > 1 ? "," : "", column_show(column->name, i).text);
		buf_addf(&text, " is missing %zu of %zu values (first on line %zu)",
			 column->missing, frame->count, column->missing_line);
	}
	if (listed > LISTED)
		buf_addf(&text, ", and %zu more with missing values", listed - LISTED);
	error_set(err, "'%s':%s; set data.missing to mean or drop", frame->path, buf_text(&text));
	buf_release(&text);
	return -1;
}

static bool lacks_number(const struct frame *frame, size_t i)
{
	for (size_t k = 0; k < frame->numbers; k++)
		if (isnan(frame->x[i * frame->numbers + k]))
			return true;
	return label_missing(frame->labels[i]);
}

static void drop_records(struct frame *frame, struct buf *notes)
{
	size_t kept = 0;

	for (size_t i = 0; i < frame->count; i++)
		if (!lacks_number(frame, i))
			frame_copy_row(frame, kept++, frame, i);
	if (kept < frame->count)
		buf_addf(notes, "'%s': dropped %zu of %zu rows with a missing value or label\n",
			 frame->path, frame->count - kept, frame->count);
	frame->count = kept;
}

/* Means of the numbers that are not missing. */
static void find_means(struct frame *frame)
{
	size_t *counts = xcalloc(frame->numbers, sizeof(*counts));

	frame->mean = xcalloc(frame->numbers, sizeof(*frame->mean));
	for (size_t i = 0; i < frame->count; i++)
		for (size_t k = 0; k < frame->numbers; k++) {
			double x = frame->x[i * frame->numbers + k];

			frame->mean[k] += isnan(x) ? 0 : x;
			counts[k] += !isnan(x);
		}
	for (size_t k = 0; k < frame->numbers; k++)
		frame->mean[k] /= (double)counts[k];
	free(counts);
}

int missing_fill(struct frame *frame, struct frame *train, struct error *err)
{
	if (!train->mean)
		find_means(train);
	for (size_t c = 0; c < frame->width; c++) {
		const struct column *column = &frame->columns[c];

		if (column->kind == CELL_NUMBER && isnan(train->mean[column->slot]))
			return error_set(err,
					 "'%s': %s has only missing values; add it to data.omit",
					 train->path, column_show(column->name, c).text);
	}
	for (size_t i = 0; i < frame->count; i++)
		for (size_t k = 0; k < frame->numbers; k++) {
			double *x = &frame->x[i * frame->numbers + k];

			*x = isnan(*x) ? train->mean[k] : *x;
		}
	return 0;
}

int missing_apply_policy(struct frame *frame, const struct frame_params *params, struct buf *notes,
			 struct error *err)
{
	size_t missing = 0;

	for (size_t i = 0; i < frame->width; i++)
		missing += frame->columns[i].missing;
	if (missing && params->missing == MISSING_ERROR)
		return refuse_missing(frame, err);
	if (params->missing == MISSING_DROP)
		drop_records(frame, notes);
	if (frame->count == 0)
		return error_set(err,
				 "'%s': every row has a missing value; set data.missing to mean, "
				 "or list the columns that are mostly empty in data.omit",
				 frame->path);
	return 0;
}
