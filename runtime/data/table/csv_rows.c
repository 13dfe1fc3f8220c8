/*
 * New rows of a table for a trained model. The text that has come is cut into slices of whole
 * records, which threads parse with what the schema of the model records.
 */
#include "runtime/data/table/csv_rows.h"

#include <float.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "runtime/data/core/rows.h"
#include "runtime/data/table/column.h"
#include "runtime/data/table/csv_look.h"
#include "runtime/data/table/csv_writer.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/record.h"
#include "runtime/data/table/schema_table.h"
#include "runtime/data/text/spelling.h"
#include "runtime/data/text/text_stream.h"
#include "runtime/device/thread_pool.h"

enum {
	LEAST_SLICE = 1 << 16,	/* bytes worth a thread */
	MOST_RECORD = 64 << 20, /* a record of more bytes has a quote that is never closed */
};

/* Whole records, and what became of them. */
struct slice {
	const char *start;
	size_t length, lines;	/* lines before it */
	size_t count, capacity; /* samples */
	float *x;		/* [capacity][numbers] */
	char **word;		/* [capacity][words] */
	struct buf text;	/* holds the words */
	size_t *unknown;	/* [words] line of the first word that the training data lack */
	const char **strange;	/* [words] that word */
	size_t swallowed;	/* see record.h */
};

struct csv_rows {
	struct rows_reader base;
	struct rows_env env;
	const struct frame_params *params;
	struct text_stream stream;
	struct schema_table table;
	struct csv_form form;
	char **keys; /* [form.width] unique names of the kept columns; NULL: none are kept */
	enum decimal decimal;
	bool decided;	 /* numbers have shown the decimal separator */
	struct buf text; /* not yet parsed */
	size_t lines;	 /* lines before it */
	bool begun, ended;
	bool *told; /* [words] its unknown words were reported */
	struct slice *slices;
	struct rows *rows; /* [slice_room] */
	size_t slice_room;
};

int csv_rows_open(const struct frame_params *params, const struct rows_env *env,
		  struct rows_reader **out, struct error *err)
{
	struct csv_rows *r = xcalloc(1, sizeof(*r));

	*out = &r->base;
	r->env = *env;
	r->params = params;
	if (schema_table_read(&r->table, env->schema, params, err) < 0)
		return -1;
	r->told = xcalloc(r->table.words, sizeof(*r->told));
	r->slice_room = thread_pool_threads(env->pool);
	r->slices = xcalloc(r->slice_room, sizeof(*r->slices));
	r->rows = xcalloc(r->slice_room, sizeof(*r->rows));
	return text_stream_open(&r->stream, env->path, err);
}

static void slice_release(struct slice *slice)
{
	free(slice->x);
	free(slice->word);
	free(slice->unknown);
	free(slice->strange);
	buf_release(&slice->text);
	*slice = (struct slice){ 0 };
}

static void release_slices(struct csv_rows *r)
{
	for (size_t i = 0; i < r->slice_room; i++) {
		slice_release(&r->slices[i]);
		rows_release(&r->rows[i]);
	}
}

void csv_rows_close(struct rows_reader *reader)
{
	struct csv_rows *r = (struct csv_rows *)reader;

	if (!r)
		return;
	release_slices(r);
	free(r->slices);
	free(r->rows);
	free(r->told);
	buf_release(&r->text);
	buf_release(&r->base.names);
	for (size_t i = 0; r->keys && i < r->form.width; i++)
		free(r->keys[i]);
	free(r->keys);
	csv_form_release(&r->form);
	schema_table_release(&r->table);
	text_stream_release(&r->stream);
	free(r);
}

/* Keeps the text of a record's columns. */
static void keep(const struct csv_rows *r, const struct record_reader *record, struct rows *rows)
{
	size_t number = rows->data.count + rows->bad_count;

	for (size_t i = 0; i < r->form.width; i++) {
		const char *text = i < record->count ? record->fields[i] : "";

		if (r->env.keep == ROWS_KEEP_CSV) {
			csv_writer_cell(r->env.writer, text, &rows->kept);
			buf_add(&rows->kept, ",", 1);
			continue;
		}
		json_print_text(r->keys[i], &rows->kept);
		buf_add(&rows->kept, ": ", 2);
		json_print_text(text, &rows->kept);
		buf_add(&rows->kept, ", ", 2);
	}
	rows->ends = xgrow(rows->ends, number, sizeof(*rows->ends));
	rows->ends[number] = rows->kept.length;
}

static int refuse_number(const struct csv_rows *r, size_t at, const char *why, struct error *err)
{
	return error_set(err, "%s: %s",
			 column_show(r->form.names ? r->form.names[at] : NULL, at).text, why);
}

static int rows_read_number(const struct csv_rows *r, size_t at, const char *text, float *out,
			    struct error *err)
{
	const struct schema_table *table = &r->table;
	signed char percent = r->form.columns[at].percent;
	size_t k = r->form.columns[at].slot;
	struct error why;
	double x;

	if (!text[0] || numeral_read(&x, text, r->decimal, &why) < 0) {
		if (!numeral_missing(text))
			return refuse_number(r, at, why.text, err);
		x = table->missing[k];
		if (isnan(x))
			return refuse_number(
				r, at,
				"missing value; fill it in, or retrain with data.missing: mean",
				err);
	} else if (numeral_match_percent(text, &percent, &why) < 0) {
		return refuse_number(r, at, why.text, err);
	}
	if (!(fabs(x) <= FLT_MAX))
		return refuse_number(r, at, "the value is too large for float32", err);
	*out = (float)((x - table->shift[k]) / table->scale[k]);
	return 0;
}

/* Remembers the first word of a category that the model does not know. */
static void watch_word(const struct csv_rows *r, struct slice *slice, size_t slot, char *word,
		       size_t line)
{
	if (r->told[slot] || slice->unknown[slot] || r->table.kinds[slot] != CELL_CATEGORY ||
	    vocabulary_find(&r->table.code.categories[slot], word, strlen(word)) != VOCABULARY_NONE)
		return;
	slice->unknown[slot] = line;
	slice->strange[slot] = word;
}

static int add_record(const struct csv_rows *r, struct slice *slice,
		      const struct record_reader *record, struct error *err)
{
	const struct schema_table *table = &r->table;

	if (record->count != r->form.width)
		return error_set(err, "found %zu fields, expected %zu", record->count,
				 r->form.width);
	if (slice->count == slice->capacity) {
		slice->capacity = slice->capacity ? 2 * slice->capacity : 16;
		slice->x = xrealloc(slice->x, slice->capacity, table->numbers * sizeof(*slice->x));
		slice->word =
			xrealloc(slice->word, slice->capacity, table->words * sizeof(*slice->word));
	}
	for (size_t i = 0; i < record->count; i++) {
		const struct column *column = &r->form.columns[i];
		char *text = record->fields[i];

		if (column->kind == CELL_OMITTED)
			continue;
		if (column->kind != CELL_NUMBER) {
			slice->word[slice->count * table->words + column->slot] = text;
			watch_word(r, slice, column->slot, text, record->line);
		} else if (rows_read_number(r, i, text,
					    &slice->x[slice->count * table->numbers + column->slot],
					    err) < 0) {
			return -1;
		}
	}
	slice->count++;
	return 0;
}

static void read_slice(const struct csv_rows *r, struct slice *slice, struct rows *rows)
{
	struct record_reader reader = { .next = slice->text.data,
					.end = slice->text.data + slice->text.length,
					.delimiter = r->form.delimiter,
					.plain_quotes = !r->params->quote,
					.next_line = slice->lines };
	const char *name = text_stream_name(&r->stream);
	int got;

	while ((got = record_next(&reader, &rows->err)) > 0) {
		if (record_is_empty(&reader))
			continue;
		if (r->env.keep)
			keep(r, &reader, rows);
		got = add_record(r, slice, &reader, &rows->err);
		if (got < 0 && r->env.skips) {
			error_prefix(&rows->err, "%s:%zu", name, reader.line);
			rows_add_bad(rows, slice->count);
		} else if (got < 0) {
			break;
		}
		rows->data.count = slice->count;
	}
	rows->failed = got < 0;
	if (got < 0)
		error_prefix(&rows->err, "%s:%zu", name, reader.line);
	slice->swallowed = reader.swallowed;
	record_release(&reader);
}

/* Runs on any thread. */
static void parse_slice(void *arg, size_t i, size_t member)
{
	const struct csv_rows *r = arg;
	const struct schema_table *table = &r->table;
	struct slice *slice = &r->slices[i];
	struct rows *rows = &r->rows[i];
	struct cells cells;

	(void)member;
	buf_add(&slice->text, slice->start, slice->length);
	slice->unknown = xcalloc(table->words, sizeof(*slice->unknown));
	slice->strange = xcalloc(table->words, sizeof(*slice->strange));
	read_slice(r, slice, rows);
	rows->data.shape = r->env.about->shape;
	rows->data.floats = slice->x;
	slice->x = NULL;
	if (table->words == 0)
		return;
	cells = (struct cells){ .count = slice->count,
				.numbers = table->numbers,
				.x = rows->data.floats,
				.words = table->words,
				.word = slice->word,
				.kinds = table->kinds };
	cells_encode(&cells, &table->code, &rows->data.sparse);
	free(rows->data.floats);
	rows->data.floats = NULL;
}

/* The end of the record at `at`; NULL: it is not there yet. Adds the record's lines. */
static const char *record_end(const struct csv_rows *r, const char *at, const char *end,
			      size_t *lines)
{
	const char *line = memchr(at, '\n', (size_t)(end - at));
	bool begins = true; /* a field, which may be quoted */
	size_t passed = 0;

	if (line && (!r->params->quote || !memchr(at, '"', (size_t)(line - at)))) {
		++*lines;
		return line + 1;
	}
	for (; at < end && *at != '\n'; at++) {
		if (*at != '"' || !begins) {
			begins =
				*at == r->form.delimiter || (begins && (*at == ' ' || *at == '\t'));
			continue;
		}
		for (at++; at < end && (*at != '"' || (at + 1 < end && at[1] == '"')); at++) {
			at += *at == '"';
			passed += *at == '\n';
		}
		begins = false;
	}
	if (at >= end)
		return NULL;
	*lines += passed + 1;
	return at + 1;
}

/* Cuts whole records into slices of about equal length. Returns their length. */
static size_t cut_slices(struct csv_rows *r, size_t *count)
{
	const char *start = r->text.data, *at = start, *end = start + r->text.length, *next;
	size_t share = r->text.length / r->slice_room + 1, lines = r->lines;
	bool last = r->ended || r->text.length > MOST_RECORD;

	share = share < LEAST_SLICE ? LEAST_SLICE : share;
	for (*count = 0; at < end; at = next) {
		struct slice *slice = &r->slices[*count];

		if (*count == 0 || (size_t)(at - slice[-1].start) >= share) {
			*slice = (struct slice){ .start = at, .lines = lines };
			++*count;
		}
		next = record_end(r, at, end, &lines);
		if (!next && !last)
			break;
		next = next ? next : end;
		slice = &r->slices[*count - 1];
		slice->length = (size_t)(next - slice->start);
	}
	if (*count && r->slices[*count - 1].length == 0)
		--*count;
	r->lines = lines;
	return (size_t)(at - start);
}

/* In CSV the first column may stay unnamed, as pandas writes its index. */
static void name_kept_columns(struct csv_rows *r)
{
	bool csv = r->env.keep == ROWS_KEEP_CSV;

	r->keys = xcalloc(r->form.width, sizeof(*r->keys));
	for (size_t i = 0; i < r->form.width; i++) {
		bool named = r->form.names && (r->form.names[i][0] || (csv && i == 0));

		r->keys[i] = named ? xstrdup(r->form.names[i]) : xasprintf("column %zu", i + 1);
	}
	csv_writer_unique(r->env.writer, r->keys, r->form.width, r->env.reserved);
	for (size_t i = 0; csv && i < r->form.width; i++) {
		csv_writer_cell(r->env.writer, r->keys[i], &r->base.names);
		buf_add(&r->base.names, ",", 1);
	}
}

/* Finds the form of the table once its first lines are there. */
static int begin(struct csv_rows *r, struct error *err)
{
	const char *name = text_stream_name(&r->stream);

	if (csv_look(&r->form, &r->text, &r->table, r->params, name, err) < 0)
		return -1;
	r->base.labelled = r->form.labelled;
	if (r->env.keep)
		name_kept_columns(r);
	buf_consume(&r->text, r->form.start);
	r->lines = r->form.lines;
	r->decimal = (enum decimal)r->params->decimal;
	r->decided = r->decimal != DECIMAL_AUTO;
	r->begun = true;
	return 0;
}

/* Until a number shows the decimal separator, that of the training data holds. */
static void find_decimal(struct csv_rows *r)
{
	enum decimal found;

	if (r->decided)
		return;
	found = csv_look_decimal(&r->form, &r->text, !r->params->quote);
	r->decided = found != DECIMAL_AUTO;
	r->decimal = r->decided ? found : r->table.decimal;
}

static void note_unknown(struct csv_rows *r, const struct slice *slice, struct buf *notes)
{
	for (size_t i = 0; i < r->table.count; i++) {
		const struct schema_column *column = &r->table.columns[i];

		if (column->kind != CELL_CATEGORY || !slice->unknown[column->slot] ||
		    r->told[column->slot])
			continue;
		r->told[column->slot] = true;
		buf_addf(notes,
			 "%s:%zu: %s has the unseen category '%s'; unseen categories are encoded "
			 "as all zeros\n",
			 text_stream_name(&r->stream), slice->unknown[column->slot],
			 column_show(column->name, column->place).text,
			 slice->strange[column->slot]);
	}
}

static void add_notes(struct csv_rows *r, const struct slice *slice, struct rows *rows)
{
	struct buf notes = { 0 };

	note_unknown(r, slice, &notes);
	if (slice->swallowed)
		buf_addf(&notes,
			 "%s:%zu: a quoted field seems to span several rows; if quotes are "
			 "ordinary characters in this file, use --set data.quote=no\n",
			 text_stream_name(&r->stream), slice->swallowed);
	if (notes.length)
		rows->data.notes = buf_take(&notes);
}

/* Adds the text that has come. */
static int read_more(struct csv_rows *r, struct error *err)
{
	struct buf part = { 0 };
	int got = text_stream_read(&r->stream, &part, err);

	r->ended = got == 0;
	if (part.length && r->params->version > 1)
		spelling_compose(&part);
	buf_add(&r->text, part.data, part.length);
	buf_release(&part);
	if (got < 0)
		return -1;
	return r->begun ? 0 : begin(r, err);
}

int csv_rows_next(struct rows_reader *reader, struct rows **rows, size_t *count, struct error *err)
{
	struct csv_rows *r = (struct csv_rows *)reader;
	size_t length;

	release_slices(r);
	for (*count = 0; *count == 0;) {
		if (r->ended)
			return 0;
		if (read_more(r, err) < 0)
			return -1;
		length = cut_slices(r, count);
		if (*count == 0)
			continue;
		find_decimal(r);
		thread_pool_run(r->env.pool, *count, parse_slice, r);
		buf_consume(&r->text, length);
	}
	for (size_t i = 0; i < *count; i++)
		add_notes(r, &r->slices[i], &r->rows[i]);
	*rows = r->rows;
	return 1;
}
