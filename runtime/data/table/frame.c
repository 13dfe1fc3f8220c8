/* A parsed table: numeric, categorical and text columns, and one label column. */
#include "runtime/data/table/frame.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/cache_file.h"
#include "runtime/data/core/statistics.h"
#include "runtime/data/schema/label.h"
#include "runtime/data/table/missing.h"

int frame_rows_new(struct frame *frame, const struct frame_source *source, struct error *err)
{
	struct frame_rows *rows = frame->rows = xcalloc(1, sizeof(*rows));

	rows->string_count = FIELD_CATEGORY + frame->words + 1;
	rows->strings = xcalloc(rows->string_count, sizeof(*rows->strings));
	rows->kinds = xcalloc(frame->words, sizeof(*rows->kinds));
	for (size_t i = 0; i < frame->width; i++) {
		const struct column *column = &frame->columns[i];

		if (column_has_words(column))
			rows->kinds[column->slot] = column->kind;
	}
	rows->store = (struct row_store){ .conversion = source->conversion,
					  .spool = cache_scratch(source->conversion->writer, err),
					  .fields = frame->numbers + rows->string_count };
	return rows->store.spool ? 0 : -1;
}

static void free_rows(struct frame_rows *rows)
{
	if (!rows)
		return;
	for (size_t i = 0; i < rows->string_count; i++)
		vocabulary_release(&rows->strings[i]);
	free(rows->store.blocks);
	free(rows->strings);
	free(rows->kinds);
	free(rows->label_places);
	free(rows);
}

void frame_release(struct frame *frame)
{
	if (!frame->borrows) {
		columns_free(frame->columns, frame->width);
		free_rows(frame->rows);
	}
	free(frame->members);
	*frame = (struct frame){ 0 };
}

int frame_blame(const char *path, size_t line, struct error *err)
{
	error_set_file(err, path);
	return line == SIZE_MAX ? error_prefix(err, "'%s'", path)
				: error_prefix_line(err, path, line);
}

size_t frame_label(const struct frame *frame)
{
	size_t at = 0;

	while (frame->columns[at].kind != CELL_LABEL)
		at++;
	return at;
}

static void add_member(struct frame *frame, size_t row)
{
	frame->members[row / 64] |= (uint64_t)1 << row % 64;
	frame->count++;
}

void frame_add_members(struct frame *frame, size_t first)
{
	size_t end = frame->rows->store.count;

	frame->members = xrealloc(frame->members, end / 64 + 1, sizeof(*frame->members));
	for (size_t i = (first + 63) / 64; i <= end / 64; i++)
		frame->members[i] = 0;
	for (size_t row = first; row < end; row++)
		add_member(frame, row);
}

void frame_drop_row(struct frame *frame, size_t row)
{
	frame->members[row / 64] &= ~((uint64_t)1 << row % 64);
	frame->count--;
}

void frame_split(struct frame *frame, const bool *held, struct frame *out)
{
	size_t stored = frame->rows->store.count;

	*out = *frame;
	out->members = xcalloc(stored / 64 + 1, sizeof(*out->members));
	out->count = 0;
	out->borrows = true;
	for (size_t row = 0; row < stored; row++)
		if (row_is_member(frame->members, row) && *held++) {
			frame_drop_row(frame, row);
			add_member(out, row);
		}
}

static int scan_members(const struct frame *frame, struct row_scan scan, struct error *err)
{
	scan.members = frame->count < frame->rows->store.count ? frame->members : NULL;
	return row_store_scan(&frame->rows->store, &scan, err);
}

struct row_cursor frame_cursor(const struct frame *frame, size_t field, struct error *err)
{
	struct row_scan scan = { .first = field, .fields = 1, .members = frame->members };

	return (struct row_cursor){ .store = &frame->rows->store, .scan = scan, .err = err };
}

/* Each column is summed row by row, so that the result does not depend on the blocks. */
struct column_sums {
	const struct frame *frame;
	double *mean, *squares; /* [numbers] */
	size_t *missing;	/* [numbers] */
	/* [numbers] `squares` cannot show a constant: the error of the mean grows with the rows. */
	struct missing_range *ranges;
};

static int add_values(void *arg, const struct row_block *block, size_t thread, struct error *err)
{
	struct column_sums *sums = arg;

	(void)thread;
	(void)err;
	for (size_t k = 0; k < sums->frame->numbers; k++) {
		const double *x = row_field(block, k);
		double sum = sums->mean[k];

		for (size_t i = 0; i < block->count; i++) {
			if (isnan(x[i]))
				sums->missing[k]++;
			else
				sum += x[i];
			missing_range_add(&sums->ranges[k], x[i]);
		}
		sums->mean[k] = sum;
	}
	return 0;
}

/* Ignores missing values. */
static int find_means(struct column_sums *sums, struct error *err)
{
	const struct frame *train = sums->frame;
	struct row_scan scan = { .fields = train->numbers, .visit = add_values, .arg = sums };

	if (scan_members(train, scan, err) < 0)
		return -1;
	for (size_t c = 0; c < train->width; c++) {
		const struct column *column = &train->columns[c];
		size_t k = column->slot;

		if (column->kind != CELL_NUMBER)
			continue;
		if (sums->missing[k] == train->count)
			return error_file(err, train->path,
					  ": %s has only missing values; add it to data.omit",
					  column_show(column->name, c).text);
		sums->mean[k] /= (double)(train->count - sums->missing[k]);
	}
	return 0;
}

/* A missing value counts as the mean. */
static int add_squares(void *arg, const struct row_block *block, size_t thread, struct error *err)
{
	struct column_sums *sums = arg;

	(void)thread;
	(void)err;
	for (size_t k = 0; k < sums->frame->numbers; k++) {
		const double *x = row_field(block, k);
		double sum = sums->squares[k], mean = sums->mean[k];

		for (size_t i = 0; i < block->count; i++)
			if (!isnan(x[i]))
				sum += pow(x[i] - mean, 2);
		sums->squares[k] = sum;
	}
	return 0;
}

int frame_learn_scaling(const struct frame *train, struct schema_table *schema, bool imputes,
			struct error *err)
{
	SCOPED_FREE double *mean = xcalloc(train->numbers, sizeof(*mean));
	SCOPED_FREE double *squares = xcalloc(train->numbers, sizeof(*squares));
	SCOPED_FREE size_t *missing = xcalloc(train->numbers, sizeof(*missing));
	SCOPED_FREE struct missing_range *ranges = xcalloc(train->numbers, sizeof(*ranges));
	struct column_sums sums = { train, mean, squares, missing, ranges };
	struct row_scan scan = { .fields = train->numbers, .visit = add_squares, .arg = &sums };

	for (size_t k = 0; k < train->numbers; k++)
		ranges[k] = missing_range_empty;
	if (find_means(&sums, err) < 0 ||
	    (schema->standardises && scan_members(train, scan, err) < 0))
		return -1;
	for (size_t k = 0; k < train->numbers; k++) {
		struct statistics moments = { .mean = mean[k], .squares = squares[k] };

		schema_table_learn_number(schema, k, moments.mean,
					  statistics_deviation(&moments, (double)train->count),
					  imputes);
		schema_table_zero_constant(schema, k, ranges[k].highest - ranges[k].lowest);
	}
	return 0;
}

static int count_strings(void *arg, const struct row_block *block, size_t thread, struct error *err)
{
	const struct frame_rows *rows = arg;
	const struct vocabulary *strings = rows->strings + FIELD_CATEGORY;
	size_t words = rows->string_count - FIELD_CATEGORY - 1;

	(void)thread;
	(void)err;
	for (size_t j = 0; j < words; j++)
		for (size_t i = 0; rows->kinds[j] == CELL_CATEGORY && i < block->count; i++)
			strings[j].words[(uint32_t)row_field(block, j)[i]].times++;
	for (size_t i = 0; i < block->word_count; i++)
		strings[words].words[block->words[i]].times++;
	return 0;
}

int frame_count_words(const struct frame *frame, struct error *err)
{
	struct frame_rows *rows = frame->rows;
	struct row_scan scan = { .first = frame->numbers + FIELD_CATEGORY,
				 .fields = frame->words + 1,
				 .words = true,
				 .visit = count_strings,
				 .arg = rows };

	for (size_t j = FIELD_CATEGORY; j < rows->string_count; j++)
		for (size_t id = 0; id < rows->strings[j].count; id++)
			rows->strings[j].words[id].times = 0;
	return frame->words ? scan_members(frame, scan, err) : 0;
}

int frame_count_labels(const struct frame *frame, struct label_list *list, struct error *err)
{
	struct vocabulary *labels = &frame->rows->strings[FIELD_LABEL];
	SCOPED(row_cursor_release)
	struct row_cursor rows = frame_cursor(frame, frame->numbers + FIELD_LABEL, err);

	for (size_t id = 0; id < labels->count; id++)
		labels->words[id].times = 0;
	for (double id; row_next(&rows, &id);) {
		struct word *label = &labels->words[(uint32_t)id];

		label->times++;
		if (list && (label->times == 1 || list->count < LABEL_LOOKED))
			ARRAY_APPEND(list->texts, list->count, label->text);
	}
	return rows.status;
}
