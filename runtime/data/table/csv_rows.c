/* Streams inference inputs from a table. Threads parse its slices with the schema of the model. */
#include "runtime/data/table/csv_rows.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "runtime/data/core/rows.h"
#include "runtime/data/table/column.h"
#include "runtime/data/table/csv_writer.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/schema_table.h"
#include "runtime/data/table/table_reader.h"
#include "runtime/device/thread_pool.h"

/* The state of the thread that parses one slice of the table. */
struct slice {
	float *numbers; /* [table.numbers] of the current record */
	char **words;	/* [code.words] its categories and texts */
	struct buf dense;
	struct sparse_builder sparse;
	struct unseen {
		const char *category; /* the first that the training data lack; NULL: none */
		size_t line;
	} * unseen; /* [code.words] */
};

struct csv_rows {
	struct rows_reader base;
	struct rows_env env;
	const struct frame_params *params;
	struct schema_table table;
	struct table_reader *reader; /* NULL until the first rows are requested */
	const struct table_layout *layout;
	struct column *columns; /* [layout->width] */
	char **keys;  /* [layout->width] unique names of the kept columns; NULL: none are kept */
	bool decided; /* numbers have shown the decimal separator */
	bool doubted; /* an unconfirmed decimal separator was reported */
	bool *warned; /* [code.words] an unseen category of the column was reported */
	struct buf notes;	   /* not yet returned */
	struct table_slice *texts; /* [threads] */
	struct unseen *unseen;	   /* [threads][code.words] */
	struct rows *rows;	   /* [threads] */
	size_t threads;
};

static void release_rows(struct csv_rows *r)
{
	for (size_t i = 0; i < r->threads; i++)
		rows_release(&r->rows[i]);
}

static void csv_rows_close(struct rows_reader *reader)
{
	struct csv_rows *r = (struct csv_rows *)reader;

	release_rows(r);
	for (size_t i = 0; i < r->threads; i++)
		table_slice_release(&r->texts[i]);
	free(r->texts);
	free(r->unseen);
	free(r->rows);
	free(r->warned);
	buf_release(&r->notes);
	for (size_t i = 0; r->keys && i < r->layout->width; i++)
		free(r->keys[i]);
	free(r->keys);
	free(r->columns);
	table_reader_close(r->reader);
	schema_table_release(&r->table);
}

/* Keeps the text of a record's columns. */
static void keep(const struct csv_rows *r, const struct record *record, struct rows *rows)
{
	size_t number = rows->data.count + rows->bad_count;

	for (size_t i = 0; i < r->layout->width; i++) {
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
			 column_show(r->layout->names ? r->layout->names[at] : NULL, at).text, why);
}

static int rows_read_number(const struct csv_rows *r, size_t at, const char *text, float *out,
			    struct error *err)
{
	const struct schema_table *table = &r->table;
	struct numeral_unit unit = r->columns[at].unit;
	size_t k = r->columns[at].slot;
	struct error why;
	double x;

	if (numeral_cell(&x, text, &table->rules, &unit, &why) < 0)
		return refuse_number(r, at, why.text, err);
	if (isnan(x))
		x = table->missing[k];
	if (isnan(x))
		return refuse_number(
			r, at, "missing value; fill it in, or retrain with data.missing: mean",
			err);
	*out = (float)((x - table->shift[k]) / table->scale[k]);
	return 0;
}

static void add_category(const struct cells_code *code, struct slice *slice, size_t slot,
			 size_t line)
{
	const char *category = slice->words[slot];
	uint32_t id = vocabulary_find(&code->categories[slot], category, strlen(category));

	if (id != VOCABULARY_NONE)
		sparse_builder_add(&slice->sparse, code->first[slot] + id, 1);
	else if (!slice->unseen[slot].category)
		slice->unseen[slot] = (struct unseen){ category, line };
}

/* Adds the counts of the known words in all texts of the record. */
static void add_texts(const struct csv_rows *r, struct slice *slice)
{
	const struct cells_code *code = &r->table.code;
	cells_next_word *next_word = cells_splitter(r->params->version);
	struct sparse_builder *out = &slice->sparse;
	size_t start = out->value.length / sizeof(float), count = 0, length;

	for (size_t i = 0; i < r->table.count; i++) {
		const struct schema_column *column = &r->table.columns[i];
		const char *word;

		while (column->kind == CELL_TEXT &&
		       (word = next_word(&slice->words[column->slot], &length))) {
			uint32_t id = vocabulary_find(&code->texts, word, length);

			if (id == VOCABULARY_NONE)
				continue;
			sparse_builder_add(out, code->columns - code->texts.count + id, 1);
			count++;
		}
	}
	if (count == 0)
		return;
	count = cells_count_words((uint32_t *)(void *)out->index.data + start,
				  (float *)(void *)out->value.data + start, count);
	out->index.length = (start + count) * sizeof(uint32_t);
	out->value.length = (start + count) * sizeof(float);
}

static void add_sparse(const struct csv_rows *r, struct slice *slice, size_t line)
{
	sparse_builder_begin_row(&slice->sparse);
	for (size_t i = 0; i < r->table.count; i++) {
		const struct schema_column *column = &r->table.columns[i];

		if (column->kind == CELL_NUMBER && slice->numbers[column->slot] != 0)
			sparse_builder_add(&slice->sparse, column->slot,
					   slice->numbers[column->slot]);
		else if (column->kind == CELL_CATEGORY)
			add_category(&r->table.code, slice, column->slot, line);
	}
	add_texts(r, slice);
}

static int add_record(const struct csv_rows *r, struct slice *slice, const struct record *record,
		      struct error *err)
{
	for (size_t i = 0; i < record->count; i++) {
		const struct column *column = &r->columns[i];

		if (column->kind == CELL_CATEGORY || column->kind == CELL_TEXT)
			slice->words[column->slot] = record->fields[i];
		else if (column->kind == CELL_NUMBER &&
			 rows_read_number(r, i, record->fields[i], &slice->numbers[column->slot],
					  err) < 0)
			return error_prefix(err, "%s:%zu", r->layout->name, record->line);
	}
	if (r->table.code.words)
		add_sparse(r, slice, record->line);
	else
		buf_add(&slice->dense, slice->numbers, r->table.numbers * sizeof(float));
	return 0;
}

static void read_slice(const struct csv_rows *r, struct table_slice *text, struct slice *slice,
		       struct rows *rows)
{
	struct record record;
	int got;

	while ((got = table_slice_next(text, &record, &rows->err)) > 0 || text->invalid) {
		if (r->env.keep)
			keep(r, &record, rows);
		if (got > 0)
			got = add_record(r, slice, &record, &rows->err);
		if (got == 0)
			rows->data.count++;
		else if (r->env.skips)
			rows_add_bad(rows, rows->data.count);
		else
			break;
	}
	rows->failed = got < 0;
}

/* Runs on any thread. */
static void parse_slice(void *arg, size_t i, size_t member)
{
	const struct csv_rows *r = arg;
	size_t words = r->table.code.words;
	struct slice slice = { .numbers = xcalloc(r->table.numbers, sizeof(*slice.numbers)),
			       .words = xcalloc(words, sizeof(*slice.words)),
			       .unseen = r->unseen + i * words };
	struct dataset *data = &r->rows[i].data;

	(void)member;
	memset(slice.unseen, 0, words * sizeof(*slice.unseen));
	read_slice(r, &r->texts[i], &slice, &r->rows[i]);
	data->shape = r->env.about->shape;
	if (words)
		data->sparse = sparse_builder_take(&slice.sparse);
	else
		data->floats = (void *)buf_take(&slice.dense);
	free(slice.numbers);
	free(slice.words);
}

/* In CSV the first column may stay unnamed, as pandas writes its index. */
static void name_kept_columns(struct csv_rows *r)
{
	bool csv = r->env.keep == ROWS_KEEP_CSV;

	r->keys = xcalloc(r->layout->width, sizeof(*r->keys));
	for (size_t i = 0; i < r->layout->width; i++) {
		bool named = r->layout->names && (r->layout->names[i][0] || (csv && i == 0));

		r->keys[i] = named ? xstrdup(r->layout->names[i]) : xasprintf("column %zu", i + 1);
	}
	csv_writer_unique(r->env.writer, r->keys, r->layout->width, r->env.reserved);
	for (size_t i = 0; csv && i < r->layout->width; i++) {
		csv_writer_cell(r->env.writer, r->keys[i], &r->base.names);
		buf_add(&r->base.names, ",", 1);
	}
}

/* Waits for the first lines, and matches their columns to those of the model. */
static int begin(struct csv_rows *r, struct error *err)
{
	const struct table_layout *layout;

	if (table_reader_open(&r->reader, r->env.path, r->params, &r->table, &r->notes, err) < 0)
		return -1;
	r->layout = layout = table_reader_layout(r->reader);
	r->columns = xcalloc(layout->width, sizeof(*r->columns));
	for (size_t i = 0; layout->names && i < layout->width; i++)
		r->columns[i].name = layout->names[i];
	if (schema_table_match(&r->table, layout->name, r->columns, layout->width,
			       &r->base.labelled, err) < 0)
		return -1;
	if (r->env.keep)
		name_kept_columns(r);
	return 0;
}

/* Until a number shows the decimal separator, that of the training data holds for files
 * with their delimiter. */
static void find_decimal(struct csv_rows *r)
{
	struct table_layout layout = *r->layout;
	struct table_slice copy = { 0 };
	struct table_dialect found;
	struct buf notes = { 0 };

	if (r->decided)
		return;
	table_slice_fill(&copy, r->layout, r->texts[0].text.data, r->texts[0].text.length, 0);
	table_slice_first(&copy, &layout);
	found = table_layout_dialect(&layout, r->columns, &r->table.dialect, &notes);
	r->decided = found.confirmed && found.decimal != DECIMAL_AUTO;
	r->table.rules.decimal = found.decimal;
	if (found.confirmed && !r->decided && r->params->version < 4)
		r->table.rules.decimal = r->table.dialect.decimal;
	if (notes.length && !r->doubted)
		buf_add(&r->notes, notes.data, notes.length);
	r->doubted = r->doubted || notes.length;
	buf_release(&notes);
	table_slice_free_first(&layout);
	table_slice_release(&copy);
}

static void note_unseen(struct csv_rows *r, const struct unseen *unseen)
{
	for (size_t i = 0; i < r->table.count; i++) {
		const struct schema_column *column = &r->table.columns[i];
		size_t slot = column->slot;

		if (column->kind != CELL_CATEGORY || !unseen[slot].category || r->warned[slot])
			continue;
		r->warned[slot] = true;
		buf_addf(&r->notes,
			 "%s:%zu: %s has the unseen category '%s'; unseen categories are encoded "
			 "as all zeros\n",
			 r->layout->name, unseen[slot].line,
			 column_show(column->name, column->place).text, unseen[slot].category);
	}
}

/* Skipped rows are reported at the end of the input, when their number is known. */
static int csv_rows_next(struct rows_reader *reader, struct rows **rows, size_t *count,
			 struct error *err)
{
	struct csv_rows *r = (struct csv_rows *)reader;
	int got;

	release_rows(r);
	if (!r->reader && begin(r, err) < 0)
		return -1;
	got = table_reader_next(r->reader, r->texts, r->threads, err);
	if (got < 0)
		return -1;
	*rows = r->rows;
	*count = (size_t)got;
	if (got == 0) {
		table_reader_notes(r->reader, &r->notes);
		r->rows[0].data.shape = r->env.about->shape;
		*count = r->notes.length > 0;
	} else {
		find_decimal(r);
		thread_pool_run(r->env.pool, *count, parse_slice, r);
	}
	for (size_t i = 0; i < *count; i++) {
		if (got > 0) {
			table_reader_count(r->reader, &r->texts[i]);
			note_unseen(r, r->unseen + i * r->table.code.words);
		}
		if (r->notes.length)
			r->rows[i].data.notes = buf_take(&r->notes);
	}
	return *count > 0;
}

int csv_rows_open(const struct frame_params *params, const struct rows_env *env,
		  struct rows_reader **out, struct error *err)
{
	struct csv_rows *r = xcalloc(1, sizeof(*r));

	r->base = (struct rows_reader){ .next = csv_rows_next, .close = csv_rows_close };
	*out = &r->base;
	r->env = *env;
	r->params = params;
	if (schema_table_read(&r->table, env->schema, params, err) < 0)
		return -1;
	r->threads = thread_pool_threads(env->pool);
	r->texts = xcalloc(r->threads, sizeof(*r->texts));
	r->rows = xcalloc(r->threads, sizeof(*r->rows));
	r->unseen = xcalloc(r->threads * r->table.code.words, sizeof(*r->unseen));
	r->warned = xcalloc(r->table.code.words, sizeof(*r->warned));
	return 0;
}
