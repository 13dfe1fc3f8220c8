/* Converts the records of one slice of a table to rows of numbers and string IDs. */
#include "runtime/data/table/frame_slice.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "runtime/data/schema/label.h"

void frame_slice_split(struct frame_slice *slice, size_t width)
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

int frame_slice_parse(struct frame_slice *slice, const struct frame *file,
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

void frame_slice_release(struct frame_slice *slice)
{
	table_slice_release(&slice->text);
	free(slice->fields);
	free(slice->lines);
	free(slice->columns);
	frame_tally_release(&slice->tally);
	row_block_release(&slice->block);
	release_strings(slice);
	buf_release(&slice->packed);
	*slice = (struct frame_slice){ 0 };
}
