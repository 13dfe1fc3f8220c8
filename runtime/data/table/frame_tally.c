/* Counts over the records of a file, and the checks that are possible only at its end. */
#include "runtime/data/table/frame_tally.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/table/frame.h"

enum { LISTED = 5 };

void frame_tally_release(struct frame_tally *tally)
{
	free(tally->sums);
	free(tally->last);
	free(tally->ranges);
	free(tally->columns);
	*tally = (struct frame_tally){ 0 };
}

void frame_tally_reset(struct frame_tally *tally, const struct frame *file)
{
	size_t numbers = file->numbers;

	frame_tally_release(tally);
	tally->sums = xcalloc(numbers, sizeof(*tally->sums));
	tally->last = xcalloc(numbers, sizeof(*tally->last));
	tally->ranges = xcalloc(numbers + 1, sizeof(*tally->ranges));
	tally->columns = xcalloc(file->width, sizeof(*tally->columns));
	for (size_t k = 0; k <= numbers; k++)
		tally->ranges[k] = missing_range_empty;
}

static void add_column(struct column_tally *column, const struct column_tally *more)
{
	if (!column->missing)
		column->missing_line = more->missing_line;
	column->missing += more->missing;
	column->whole = column->whole || more->whole;
	if (!column->pointed_line) {
		memcpy(column->pointed, more->pointed, sizeof(column->pointed));
		column->pointed_line = more->pointed_line;
	}
}

void frame_tally_add(struct frame_tally *tally, const struct frame_tally *more,
		     const struct frame *file)
{
	if (more->records == 0)
		return;
	for (size_t k = 0; k < file->numbers; k++) {
		tally->sums[k] += (isnan(tally->last[k]) ? 0 : tally->last[k]) + more->sums[k];
		tally->last[k] = more->last[k];
	}
	for (size_t k = 0; k <= file->numbers; k++)
		missing_range_merge(&tally->ranges[k], &more->ranges[k]);
	for (size_t i = 0; i < file->width; i++)
		add_column(&tally->columns[i], &more->columns[i]);
	tally->records += more->records;
	tally->dropped += more->dropped;
	tally->last_line = more->last_line;
	tally->last_dropped = more->last_dropped;
	if (!tally->invalid.line)
		tally->invalid = more->invalid;
	if (!tally->ambiguous.line)
		tally->ambiguous = more->ambiguous;
}

int frame_tally_check_points(const struct frame_tally *tally, const struct frame *file,
			     struct error *err)
{
	for (size_t i = 0; file->dialect.decimal == DECIMAL_AUTO && i < file->width; i++) {
		const struct column_tally *column = &tally->columns[i];

		if (!column->whole || !column->pointed_line)
			continue;
		error_set(err,
			  "cannot tell whether '%s' uses '.' as a decimal or thousands "
			  "separator; set data.decimal to 'point' or 'comma'",
			  column->pointed);
		column_blame(file->columns[i].name, i, err);
		return frame_blame(file->path, column->pointed_line, err);
	}
	return 0;
}

int frame_tally_check_targets(const struct frame_tally *tally, const struct frame *file,
			      struct error *err)
{
	if (tally->invalid.line)
		*err = tally->invalid.err;
	else if (tally->ambiguous.line && file->dialect.decimal == DECIMAL_AUTO)
		*err = tally->ambiguous.err;
	else
		return 0;
	return -1;
}

static int refuse_missing(const struct frame_tally *tally, const struct frame *frame,
			  struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };
	size_t listed = 0, line = 0;

	for (size_t i = 0; i < frame->width; i++) {
		const struct column_tally *column = &tally->columns[i];

		if (!column->missing || listed++ >= LISTED)
			continue;
		buf_addf(&text, "%s %s", listed > 1 ? "," : "",
			 column_show(frame->columns[i].name, i).text);
		buf_addf(&text, " is missing %zu of %zu values", column->missing, tally->records);
		if (column->missing_line == SIZE_MAX)
			continue;
		buf_addf(&text, " (first on line %zu)", column->missing_line);
		line = line ? line : column->missing_line;
	}
	if (listed > LISTED)
		buf_addf(&text, ", and %zu more with missing values", listed - LISTED);
	error_file(err, frame->path, ":%s; set data.missing to mean or drop", buf_text(&text));
	err->at.line = line;
	return error_set_kind(err, ERROR_NO_VALUE);
}

int frame_tally_check_missing(const struct frame_tally *tally, const struct frame *file,
			      const struct table_params *params, struct buf *notes,
			      struct error *err)
{
	bool any = params->missing == MISSING_DROP;
	size_t missing = 0;

	for (size_t i = 0; i < file->width; i++)
		missing += tally->columns[i].missing;
	if (missing && params->missing == MISSING_ERROR)
		return refuse_missing(tally, file, err);
	if (tally->dropped)
		buf_addf(notes, "'%s': dropped %zu of %zu rows with a missing %s\n", file->path,
			 tally->dropped, tally->records, any ? "value or label" : "label");
	if (tally->dropped < tally->records)
		return 0;
	if (!any || !missing)
		return error_file(err, file->path, ": no row has a label; check data.label");
	return error_file(err, file->path,
			  ": every row has a missing value; set data.missing to mean, or list "
			  "the columns that are mostly empty in data.omit");
}

void frame_tally_note_sentinels(const struct frame_tally *tally, const struct frame *file,
				bool regress, struct buf *notes)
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
