/*
 * Parses the records of a file into the row store of a frame, on several threads. The first numbers
 * settle the decimal separator and the units. A slice that was parsed before an earlier slice
 * changed them is parsed again.
 */
#include "runtime/data/table/frame_parse.h"

#include <math.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/stream/pipeline.h"
#include "lib/system/cache_file.h"
#include "lib/system/limit.h"
#include "runtime/data/schema/label.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/frame_tally.h"
#include "runtime/data/table/syntax/table_reader.h"
#include "runtime/data/table/syntax/table_slice.h"

enum {
	MOST_CATEGORIES = 1 << 20, /* in a column, from data.version 4 */
	SMALL_STRINGS = 16 << 20   /* bytes that need no check */
};

/* The records of one slice, and their rows of numbers and string IDs. Zeroed is valid. */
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
	size_t changes;	     /* as in struct parse, when the slice was parsed */
	int status;
	struct error err;
};

/* Splits slice->text into fields. */
static void frame_slice_split(struct frame_slice *slice, size_t width)
{
	struct record record;
	int got;

	slice->count = 0;
	while ((got = table_slice_next(&slice->text, &record, &slice->why)) > 0) {
		if (slice->count == slice->capacity) {
			slice->capacity += slice->capacity / 2 + 1;
			slice->fields =
				xrealloc(slice->fields, slice->capacity, width * sizeof(char *));
			slice->lines = xrealloc(slice->lines, slice->capacity, sizeof(size_t));
		}
		memcpy(slice->fields + slice->count * width, record.fields, width * sizeof(char *));
		slice->lines[slice->count++] = record.line ? record.line : SIZE_MAX;
	}
	slice->broken = got < 0;
}

/* One record of a slice. */
struct parser {
	struct frame_slice *slice;
	const struct frame *file;
	const struct frame_source *source;
	size_t label; /* index of its column */
	char **fields;
	size_t line;
};

static int blame_cell(const struct parser *parser, size_t column, struct error *err)
{
	column_blame(parser->slice->columns[column].name, column, err);
	return frame_blame(parser->file->path, parser->line, err);
}

/* Before any number has shown the decimal separator: 950 and 1.266 in one column may be 950 and
 * 1266. */
static void watch_points(struct frame_slice *slice, size_t at, const char *text, size_t line)
{
	struct column_tally *column = &slice->tally.columns[at];

	if (!strchr(text, '.'))
		column->whole = true;
	else if (numeral_decimal(text) == DECIMAL_POINT)
		slice->rules.decimal = DECIMAL_POINT;
	else if (!column->pointed_line) {
		snprintf(column->pointed, sizeof(column->pointed), "%s", text);
		column->pointed_line = line;
	}
}

/* Reads the numeric columns into tally.last. Returns 1 if one is missing, 0 or -1. */
static int parse_numbers(const struct parser *parser, struct error *err)
{
	struct frame_slice *slice = parser->slice;
	double *sums = slice->tally.sums, *last = slice->tally.last;
	size_t width = parser->file->width;
	bool floats = parser->source->params->version == 1;
	int lacks = 0;

	for (size_t i = 0; i < width; i++) {
		struct column *column = &slice->columns[i];
		double x;

		if (column->kind != CELL_NUMBER || column->groups)
			continue;
		if (numeral_cell(&x, parser->fields[i], &slice->rules, &column->unit, err) < 0)
			return blame_cell(parser, i, err);
		if (isnan(x)) {
			lacks = 1;
			if (!slice->tally.columns[i].missing++)
				slice->tally.columns[i].missing_line = parser->line;
		} else if (slice->rules.decimal == DECIMAL_AUTO) {
			watch_points(slice, i, parser->fields[i], parser->line);
		}
		missing_range_add(&slice->tally.ranges[column->slot], x);
		if (!isnan(last[column->slot]))
			sums[column->slot] += last[column->slot];
		last[column->slot] = floats ? (float)x : x;
	}
	return lacks;
}

static void note_fault(const struct parser *parser, struct target_fault *fault,
		       const struct error *why)
{
	if (fault->line)
		return;
	*fault = (struct target_fault){ parser->line, *why };
	blame_cell(parser, parser->label, &fault->err);
}

/* Returns NAN for a missing target, and 0 for an invalid one. */
static double parse_target(const struct parser *parser)
{
	struct frame_slice *slice = parser->slice;
	struct numeral_unit *unit = &slice->columns[parser->label].unit;
	const char *text = parser->fields[parser->label];
	struct numeral_rules pointed;
	struct error why, ignored;
	double value;

	if (numeral_cell(&value, text, &slice->rules, unit, &why) == 0) {
		if (isnan(value) && parser->source->params->missing == MISSING_ERROR) {
			error_as(&why, ERROR_NO_VALUE,
				 "the regression target is missing; to skip such rows, set "
				 "data.missing to drop");
			note_fault(parser, &slice->tally.invalid, &why);
		}
		if (!isnan(value) && slice->rules.decimal == DECIMAL_AUTO && !slice->rules.legacy)
			watch_points(slice, parser->label, text, parser->line);
		return value;
	}
	pointed = slice->rules;
	pointed.decimal = DECIMAL_POINT;
	if (slice->rules.decimal == DECIMAL_AUTO &&
	    numeral_cell(&value, text, &pointed, unit, &ignored) == 0) {
		note_fault(parser, &slice->tally.ambiguous, &why);
		return value;
	}
	if (why.kind == ERROR_CATEGORY) /* its remedy is for features */
		error_set(&why,
			  "'%s' is not a finite number; check data.label and data.task, or list "
			  "missing-value markers in data.na_values",
			  text);
	note_fault(parser, &slice->tally.invalid, &why);
	return 0;
}

/* Sets *out to the label's field. Returns false if the row is dropped for lack of a label. */
static bool parse_label(const struct parser *parser, double *out)
{
	struct frame_slice *slice = parser->slice;
	struct vocabulary *labels = &slice->strings[FIELD_LABEL];
	const char *text = parser->fields[parser->label];
	bool drops = parser->source->params->missing != MISSING_ERROR;
	size_t known = labels->count;

	if (parser->source->params->unlabelled) {
		*out = 0;
		return true;
	}
	if (parser->source->regress) {
		*out = parse_target(parser);
		missing_range_add(&slice->tally.ranges[parser->file->numbers], *out);
		return !drops || !isnan(*out);
	}
	if (slice->rules.na_count && numeral_is_na(text, &slice->rules))
		text = "";
	if (drops && label_missing(text))
		return false;
	*out = vocabulary_add(labels, text, strlen(text));
	if (labels->count > known) {
		slice->label_lines = xgrow(slice->label_lines, known, sizeof(*slice->label_lines));
		slice->label_lines[known] = parser->line;
	}
	return true;
}

static void add_word(void *arg, const char *word, size_t length)
{
	struct frame_slice *slice = arg;
	struct row_block *block = &slice->block;

	row_block_reserve_words(block, block->word_count + 1);
	block->words[block->word_count++] =
		vocabulary_add(&slice->strings[slice->string_count - 1], word, length);
}

static void add_row(const struct parser *parser, double label)
{
	struct frame_slice *slice = parser->slice;
	struct row_block *block = &slice->block;
	size_t numbers = parser->file->numbers, stride = block->stride, words = block->word_count;
	double *x = block->values + block->count++;

	for (size_t k = 0; k < numbers; k++, x += stride)
		*x = slice->tally.last[k];
	x[FIELD_LABEL * stride] = label;
	x[FIELD_GROUP * stride] = parser->source->params->group ? NAN : 0;
	for (size_t i = 0; i < parser->file->width; i++) {
		const struct column *column = &slice->columns[i];
		size_t field = column->groups ? FIELD_GROUP : FIELD_CATEGORY + column->slot;
		char *text = parser->fields[i];

		if (column->groups ? !numeral_missing(text) : column->kind == CELL_CATEGORY) {
			x[field * stride] =
				vocabulary_add(&slice->strings[field], text, strlen(text));
		} else if (column->kind == CELL_TEXT) {
			x[field * stride] = 0;
			cells_split(text, parser->source->schema, parser->source->params->version,
				    add_word, slice);
		}
	}
	x[(slice->string_count - 1) * stride] = (double)(block->word_count - words);
}

/* Records the group key of a dropped row, which distinguishes it from a row that the file lacks. */
static void keep_group(const struct parser *parser)
{
	for (size_t i = 0; i < parser->file->width; i++) {
		const char *text = parser->fields[i];

		if (parser->slice->columns[i].groups && !numeral_missing(text))
			vocabulary_add(&parser->slice->strings[FIELD_GROUP], text, strlen(text));
	}
}

static void release_strings(struct frame_slice *slice)
{
	for (size_t i = 0; i < slice->string_count; i++)
		vocabulary_release(&slice->strings[i]);
	free(slice->strings);
	free(slice->label_lines);
	slice->label_lines = NULL;
}

/* Converts the fields, and may be repeated from another state. Of `file`, reads only what is
 * constant: the path, the column counts and the word splitter. */
static int frame_slice_parse(struct frame_slice *slice, const struct frame *file,
			     const struct frame_source *source, struct error *err)
{
	struct parser parser = { slice, file, source, .label = frame_label(file) };
	struct frame_tally *tally = &slice->tally;
	size_t fields = file->rows->store.fields;

	release_strings(slice);
	slice->string_count = file->rows->string_count;
	slice->strings = xcalloc(slice->string_count, sizeof(*slice->strings));
	frame_tally_reset(tally, file);
	row_block_reset(&slice->block, fields, slice->count);
	for (; tally->records < slice->count; tally->records++) {
		double label = 0;
		int lacks;

		parser.fields = slice->fields + tally->records * file->width;
		parser.line = tally->last_line = slice->lines[tally->records];
		lacks = parse_numbers(&parser, err);
		if (lacks < 0)
			return -1;
		tally->last_dropped = (lacks && source->params->missing == MISSING_DROP) ||
				      !parse_label(&parser, &label);
		tally->dropped += tally->last_dropped;
		if (!tally->last_dropped)
			add_row(&parser, label);
		else if (source->params->group)
			keep_group(&parser);
	}
	if (slice->broken) {
		*err = slice->why;
		return -1;
	}
	slice->packed.length = 0;
	buf_reserve(&slice->packed, fields);
	slice->packed.length = fields;
	row_block_pack(&slice->block, 0, file->numbers, &slice->packed);
	return 0;
}

static void frame_slice_release(struct frame_slice *slice)
{
	table_slice_release(&slice->text);
	free(slice->fields);
	free(slice->lines);
	free(slice->columns);
	frame_tally_release(&slice->tally);
	row_block_release(&slice->block);
	release_strings(slice);
	buf_release(&slice->packed);
}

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
	struct frame_slice slices[ROW_THREADS];
};

static int take_slice(void *arg, size_t thread, struct error *err)
{
	struct parse *parse = arg;
	int got;

	pthread_mutex_lock(&parse->reader_lock);
	got = table_reader_next(parse->reader, &parse->slices[thread].text, 1, err);
	pthread_mutex_unlock(&parse->reader_lock);
	return got;
}

static void parse_from_state(struct parse *parse, struct frame_slice *slice)
{
	const struct frame *file = parse->file;

	if (!slice->columns)
		slice->columns = xcalloc(file->width, sizeof(*slice->columns));
	slice->rules = parse->rules;
	pthread_mutex_lock(&parse->state_lock);
	memcpy(slice->columns, file->columns, file->width * sizeof(*slice->columns));
	slice->rules.decimal = file->dialect.decimal;
	slice->changes = parse->changes;
	pthread_mutex_unlock(&parse->state_lock);
	slice->status = frame_slice_parse(slice, file, parse->source, &slice->err);
}

static int parse_slice(void *arg, size_t thread, struct error *err)
{
	struct parse *parse = arg;

	(void)err;
	frame_slice_split(&parse->slices[thread], parse->file->width);
	parse_from_state(parse, &parse->slices[thread]);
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
	struct frame_slice *slice = &parse->slices[thread];
	struct frame *file = parse->file;
	struct row_store *store = &file->rows->store;

	if (slice->changes != parse->changes)
		parse_from_state(parse, slice);
	if (slice->status < 0) {
		*err = slice->err;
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
		frame_slice_release(&parse->slices[i]);
	pthread_mutex_destroy(&parse->reader_lock);
	pthread_mutex_destroy(&parse->state_lock);
	return status;
}
