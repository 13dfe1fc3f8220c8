/*
 * Parses the records of a file into the row store of a frame, on several threads. The first numbers
 * settle the decimal separator and the units. A slice that was parsed before an earlier slice
 * changed them is parsed again.
 */
#include "runtime/data/table/frame_parse.h"

#include <math.h>
#include <pthread.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/cache_file.h"
#include "lib/system/limit.h"
#include "lib/system/pipeline.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/frame_slice.h"
#include "runtime/data/table/syntax/table_reader.h"

enum {
	MOST_CATEGORIES = 1 << 20, /* in a column, from data.version 4 */
	SMALL_STRINGS = 16 << 20   /* bytes that need no check */
};

struct parse {
	struct frame *file;
	const struct frame_source *source;
	struct frame_tally *tally;
	struct numeral_rules rules;
	pthread_mutex_t reader_lock, state_lock;
	struct table_reader *reader; /* under reader_lock */
	size_t changes; /* to units or decimal separator; under state_lock, as are the columns */
	double start;	/* conversion->done before this file */
	uint64_t memory;
	bool estimated;
	struct parse_thread {
		struct frame_slice slice;
		size_t changes; /* when the slice was parsed */
		int status;
		struct error err;
	} threads[ROW_THREADS];
};

static int take_slice(void *arg, size_t thread, struct error *err)
{
	struct parse *parse = arg;
	int got;

	pthread_mutex_lock(&parse->reader_lock);
	got = table_reader_next(parse->reader, &parse->threads[thread].slice.text, 1, err);
	pthread_mutex_unlock(&parse->reader_lock);
	return got;
}

static void parse_from_state(struct parse *parse, struct parse_thread *own)
{
	const struct frame *file = parse->file;
	struct frame_slice *slice = &own->slice;

	if (!slice->columns)
		slice->columns = xcalloc(file->width, sizeof(*slice->columns));
	slice->rules = parse->rules;
	pthread_mutex_lock(&parse->state_lock);
	memcpy(slice->columns, file->columns, file->width * sizeof(*slice->columns));
	slice->rules.decimal = file->dialect.decimal;
	own->changes = parse->changes;
	pthread_mutex_unlock(&parse->state_lock);
	own->status = frame_slice_parse(slice, file, parse->source, &own->err);
}

static int parse_slice(void *arg, size_t thread, struct error *err)
{
	struct parse *parse = arg;

	(void)err;
	frame_slice_split(&parse->threads[thread].slice, parse->file->width);
	parse_from_state(parse, &parse->threads[thread]);
	return 0;
}

static void merge_columns(struct parse *parse, const struct frame_slice *slice)
{
	struct frame *file = parse->file;

	pthread_mutex_lock(&parse->state_lock);
	parse->changes += file->dialect.decimal != slice->rules.decimal;
	file->dialect.decimal = slice->rules.decimal;
	for (size_t i = 0; i < file->width; i++) {
		struct column *column = &file->columns[i];
		const struct column *own = &slice->columns[i];

		parse->changes += column->unit.known != own->unit.known ||
				  strcmp(column->unit.text, own->unit.text) != 0;
		column->unit = own->unit;
	}
	pthread_mutex_unlock(&parse->state_lock);
}

/* Approximate memory of a distinct string without its text. Classes and categories also have an
 * entry in the schema. */
static size_t string_bytes(const struct frame_rows *rows, size_t field)
{
	if (field == FIELD_GROUP || field + 1 == rows->string_count)
		return 100;
	return field == FIELD_LABEL ? 200 : 600;
}

/* Replaces the IDs of one field of a slice with those of the frame. */
static void merge_strings(struct parse *parse, struct frame_slice *slice, size_t field)
{
	struct frame_rows *rows = parse->file->rows;
	struct vocabulary *all = &rows->strings[field];
	const struct vocabulary *own = &slice->strings[field];
	struct row_block *block = &slice->block;
	double *x = row_field(block, parse->file->numbers + field);
	SCOPED_FREE uint32_t *ids = xcalloc(own->count, sizeof(*ids));
	bool words = field + 1 == rows->string_count;

	for (size_t i = 0; i < own->count; i++) {
		const struct word *word = &own->words[i];
		size_t known = all->count;

		ids[i] = vocabulary_add(all, word->text, word->length);
		if (ids[i] < known)
			continue;
		parse->source->conversion->string_bytes += string_bytes(rows, field) + word->length;
		if (field != FIELD_LABEL)
			continue;
		rows->label_places = xgrow(rows->label_places, ids[i], sizeof(*rows->label_places));
		rows->label_places[ids[i]] = (struct row_place){ .path = parse->file->path,
								 .line = slice->label_lines[i] };
	}
	for (size_t i = 0; words && i < block->word_count; i++)
		block->words[i] = ids[block->words[i]];
	for (size_t i = 0; !words && i < block->count; i++)
		x[i] = isnan(x[i]) ? x[i] : ids[(uint32_t)x[i]];
}

static bool column_has_field(const struct column *column, size_t field, size_t last)
{
	if (field == FIELD_LABEL || field == last)
		return column->kind == (field == last ? CELL_TEXT : CELL_LABEL);
	if (field == FIELD_GROUP)
		return column->groups;
	return column->kind == CELL_CATEGORY && FIELD_CATEGORY + column->slot == field;
}

static int refuse_strings(const struct frame *file, size_t field, const char *limit,
			  struct error *err)
{
	size_t at = 0, last = file->rows->string_count - 1;

	while (at + 1 < file->width && !column_has_field(&file->columns[at], field, last))
		at++;
	return error_file(err, file->path, ": %s has too many distinct %s (%zu so far, %s); %s",
			  column_show(file->columns[at].name, at).text,
			  field == last ? "words" : "values", file->rows->strings[field].count,
			  limit,
			  field == FIELD_LABEL	 ? "check data.label, or set data.task: regress"
			  : field == FIELD_GROUP ? "check data.group"
						 : "if it holds IDs, move it to data.omit");
}

static int check_strings(struct parse *parse, struct error *err)
{
	const struct frame_rows *rows = parse->file->rows;
	uint64_t bytes = parse->source->conversion->string_bytes;
	size_t largest = 0;

	for (size_t i = 0; i < rows->string_count; i++) {
		if (rows->strings[i].count > MOST_CATEGORIES && i != FIELD_GROUP &&
		    i + 1 < rows->string_count && parse->source->params->version >= 4)
			return refuse_strings(parse->file, i, "over the limit of 1048576", err);
		if (rows->strings[i].count > rows->strings[largest].count)
			largest = i;
	}
	if (bytes < SMALL_STRINGS)
		return 0;
	if (!parse->memory)
		parse->memory = limit_memory().bytes;
	if (bytes > parse->memory / 2)
		return refuse_strings(parse->file, largest, "enough to fill half of the memory",
				      err);
	return 0;
}

/* Peak disk use is the stored rows and the samples that are made from them. */
static double disk_bytes(const struct frame *file, const struct frame_slice *slice)
{
	double rows = (double)slice->block.count, words = (double)slice->block.word_count;
	double values = rows * (double)(file->numbers + file->words) + words;

	return (double)slice->packed.length + words * sizeof(uint32_t) + rows * sizeof(float) +
	       (file->words ? rows * sizeof(size_t) + values * (sizeof(uint32_t) + sizeof(float))
			    : values * sizeof(float));
}

/* Extrapolates the disk use from the first slice of a file to all remaining files. */
static int report_progress(struct parse *parse, const struct frame_slice *slice, struct error *err)
{
	struct table_conversion *conversion = parse->source->conversion;
	double bytes = disk_bytes(parse->file, slice), expected = conversion->expected;
	struct table_progress progress;

	pthread_mutex_lock(&parse->reader_lock);
	table_reader_count(parse->reader, &slice->text);
	progress = table_reader_progress(parse->reader);
	pthread_mutex_unlock(&parse->reader_lock);
	conversion->expected += bytes;
	conversion->done = parse->start + progress.done;
	if (!parse->estimated && slice->count && progress.total > 0 && !conversion->sample_bytes) {
		parse->estimated = true;
		expected += bytes / (double)slice->count * progress.rows *
			    fmax(1, (conversion->total - parse->start) / progress.total);
		if (cache_expect(conversion->writer, (uint64_t)expected, err) < 0)
			return -1;
	}
	return cache_progress(conversion->writer, (uint64_t)conversion->done, err);
}

static int store_slice(void *arg, size_t thread, struct error *err)
{
	struct parse *parse = arg;
	struct parse_thread *own = &parse->threads[thread];
	struct frame_slice *slice = &own->slice;
	struct frame *file = parse->file;
	struct row_store *store = &file->rows->store;

	if (own->changes != parse->changes)
		parse_from_state(parse, own);
	if (own->status < 0) {
		*err = own->err;
		return -1;
	}
	merge_columns(parse, slice);
	frame_tally_add(parse->tally, &slice->tally, file);
	for (size_t field = 0; field < slice->string_count; field++)
		if (slice->strings[field].count)
			merge_strings(parse, slice, field);
	row_block_pack(&slice->block, file->numbers, store->fields, &slice->packed);
	if (check_strings(parse, err) < 0 || report_progress(parse, slice, err) < 0 ||
	    row_store_add(store, &slice->block, &slice->packed, err) < 0)
		return -1;
	if (store->count > UINT32_MAX)
		return error_file(err, file->path, ": the table has more than %u rows", UINT32_MAX);
	return 0;
}

int frame_parse(struct frame *file, struct table_reader *reader, const struct frame_source *source,
		struct frame_tally *tally, struct error *err)
{
	const struct opt_texts *na = &source->params->na_values;
	SCOPED_FREE struct parse *parse = xcalloc(1, sizeof(*parse));
	struct pipeline pipeline = { take_slice, parse_slice, store_slice, parse };
	double size = table_reader_progress(reader).total;
	size_t threads = size > 0 && size < TABLE_SLICE / 4 ? 1 : limit_cpus();
	int status;

	*parse = (struct parse){ .file = file,
				 .source = source,
				 .tally = tally,
				 .rules = { .legacy = source->params->version < 4 },
				 .reader = reader,
				 .start = source->conversion->done };
	pthread_mutex_init(&parse->reader_lock, NULL);
	pthread_mutex_init(&parse->state_lock, NULL);
	status = numeral_set_na(&parse->rules, na->values, na->count, err);
	if (status == 0)
		status =
			pipeline_run(&pipeline, threads < ROW_THREADS ? threads : ROW_THREADS, err);
	for (size_t i = 0; i < ROW_THREADS; i++)
		frame_slice_release(&parse->threads[i].slice);
	pthread_mutex_destroy(&parse->reader_lock);
	pthread_mutex_destroy(&parse->state_lock);
	return status;
}
