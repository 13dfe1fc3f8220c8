/* Reports the missing values of a table. */
#include "runtime/data/table/missing.h"

#include <math.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/data/table/column.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/frame_slice.h"

enum { LISTED = 5 };

static int refuse_missing(const struct frame *frame, size_t records, struct error *err)
{
	struct buf text = { 0 };
	size_t listed = 0;

	for (size_t i = 0; i < frame->width; i++) {
		const struct column *column = &frame->columns[i];

		if (!column->missing || listed++ >= LISTED)
			continue;
		buf_addf(&text, "%s %s", listed > 1 ? "," : "", column_show(column->name, i).text);
		buf_addf(&text, " is missing %zu of %zu values", column->missing, records);
		if (column->missing_line != SIZE_MAX)
			buf_addf(&text, " (first on line %zu)", column->missing_line);
	}
	if (listed > LISTED)
		buf_addf(&text, ", and %zu more with missing values", listed - LISTED);
	error_set(err, "'%s':%s; set data.missing to mean or drop", frame->path, buf_text(&text));
	buf_release(&text);
	return -1;
}

int missing_apply_policy(const struct frame *file, const struct frame_tally *tally,
			 const struct frame_params *params, struct buf *notes, struct error *err)
{
	bool any = params->missing == MISSING_DROP;
	size_t missing = 0;

	for (size_t i = 0; i < file->width; i++)
		missing += file->columns[i].missing;
	if (missing && params->missing == MISSING_ERROR)
		return refuse_missing(file, tally->records, err);
	if (tally->dropped)
		buf_addf(notes, "'%s': dropped %zu of %zu rows with a missing %s\n", file->path,
			 tally->dropped, tally->records, any ? "value or label" : "label");
	if (tally->dropped < tally->records)
		return 0;
	if (!any || !missing)
		return error_set(err, "'%s': no row has a label; check data.label", file->path);
	return error_set(err,
			 "'%s': every row has a missing value; set data.missing to mean, or list "
			 "the columns that are mostly empty in data.omit",
			 file->path);
}

const struct missing_range missing_range_empty = { INFINITY, INFINITY, -INFINITY, -INFINITY };

void missing_range_merge(struct missing_range *range, const struct missing_range *more)
{
	const double values[] = { more->lowest, more->low, more->high, more->highest };

	for (size_t i = 0; i < ARRAY_SIZE(values); i++)
		if (isfinite(values[i]))
			missing_range_add(range, values[i]);
}

/* True for 99, 999.9, 9999 and so on, with either sign. */
static bool is_nines(double value)
{
	for (double limit = 100; limit < 1e10; limit *= 10)
		for (double step = 1; step > 0.005; step /= 10)
			if (fabs(fabs(value) - (limit - step)) < 1e-4)
				return true;
	return false;
}

double missing_range_sentinel(const struct missing_range *range, bool suspect)
{
	if (range->low > range->high)
		return 0;
	if (range->lowest < 0 && (suspect || is_nines(range->lowest)) &&
	    (range->low >= 0 || range->low - range->lowest > range->highest - range->low))
		return range->lowest;
	if (range->highest >= 999 && is_nines(range->highest) &&
	    range->highest - range->high > range->high - range->lowest)
		return range->highest;
	return 0;
}

void missing_note_sentinels(const struct frame *file, const struct frame_tally *tally, bool regress,
			    struct buf *notes)
{
	for (size_t i = 0, listed = 0; i < file->width && listed < LISTED; i++) {
		const struct column *column = &file->columns[i];
		double sentinel = 0;

		if (column->kind == CELL_NUMBER)
			sentinel = missing_range_sentinel(&tally->ranges[column->slot], false);
		else if (column->kind == CELL_LABEL && regress)
			sentinel = missing_range_sentinel(&tally->ranges[file->numbers], false);
		if (sentinel == 0)
			continue;
		listed++;
		buf_addf(notes,
			 "'%s': %s has the outlier %.12g; if it marks a missing value, add it to "
			 "data.na_values\n",
			 file->path, column_show(column->name, i).text, sentinel);
	}
}
