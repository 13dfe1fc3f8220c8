/* Streams inference inputs from a table. Threads parse its slices with the schema of the model. */
#include "runtime/data/table/csv_rows.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/core/rows.h"
#include "runtime/data/schema/cells.h"
#include "runtime/data/schema/column.h"
#include "runtime/data/schema/schema_match.h"
#include "runtime/data/schema/schema_table.h"
#include "runtime/data/table/csv_notes.h"
#include "runtime/data/table/syntax/csv_writer.h"
#include "runtime/data/table/syntax/table_params.h"
#include "runtime/data/table/syntax/table_reader.h"
#include "runtime/device/thread_pool.h"

/* Missing numbers in columns for which training imputed none. */
struct gaps {
	size_t count;
	size_t line, column; /* of the first */
};

/* The state of the thread that parses one slice of the table. */
struct slice {
	/* The current record. */
	double *numbers;      /* [schema.numbers] */
	char **strings;	      /* [schema.words] its categories and texts */
	uint32_t *categories; /* [schema.words] as in struct cells */
	struct buf words;     /* likewise */
	bool incomplete;      /* it lacks a number, and the model has no mean to impute */

	struct gaps *gaps;
	size_t unknown;		       /* rows whose text has no known term */
	struct sparse_builder samples; /* dense samples have only values */
	struct unseen {
		const char *category; /* the first that the training data lack; NULL: none */
		size_t line;
	} * unseen; /* [schema.words] */
};

struct csv_rows {
	struct rows_reader base;
	struct rows_env env;
	const struct table_params *params;
	struct schema_table schema;
	struct numeral_rules rules;
	struct table_reader *reader; /* NULL until the first rows are requested */
	const struct table_layout *layout;
	struct column *columns; /* [layout->width] */
	char **keys;  /* [layout->width] unique names of the kept columns; NULL: none are kept */
	bool decided; /* numbers have shown the decimal separator */
	bool doubted; /* an unconfirmed decimal separator was reported */
	bool warned;  /* an unseen category was reported */
	_Atomic size_t unknown;	   /* sum over the slices */
	struct buf notes;	   /* not yet returned */
	struct table_slice *texts; /* [threads] */
	struct unseen *unseen;	   /* [threads][schema.words] */
	struct gaps *gaps;	   /* [threads] */
	struct gaps all_gaps;	   /* of the finished slices */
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
	free(r->gaps);
	free(r->rows);
	buf_release(&r->notes);
	if (r->keys)
		texts_free(r->keys, r->layout->width);
	if (r->columns)
		columns_free(r->columns, r->layout->width);
	table_reader_close(r->reader);
	schema_table_release(&r->schema);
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

static int parse_number(const struct csv_rows *r, struct slice *slice, const struct record *record,
			size_t at, struct error *err)
{
	const struct scaling *scaling = &r->schema.scaling[r->columns[at].slot];
	double *out = &slice->numbers[r->columns[at].slot];
	struct numeral_unit unit = r->columns[at].unit;

	if (numeral_cell(out, record->fields[at], &r->rules, &unit, err) < 0)
		return column_blame(r->layout->names ? r->layout->names[at] : NULL, at, err);
	if (!isnan(*out) || !isnan(scaling->missing))
		return 0;
	if (slice->gaps->count++ == 0)
		*slice->gaps = (struct gaps){ 1, record->line, at };
	if (r->schema.standardises)
		*out = scaling->shift; /* the training mean */
	else
		slice->incomplete = true;
	return 0;
}

static uint32_t find_category(const struct csv_rows *r, struct slice *slice, size_t slot,
			      size_t line)
{
	const char *category = slice->strings[slot];
	uint32_t id = schema_table_category(&r->schema, slot, category);

	if (id == VOCABULARY_NONE && !slice->unseen[slot].category)
		slice->unseen[slot] = (struct unseen){ category, line };
	return id;
}

struct word_lookup {
	const struct vocabulary *known;
	struct buf *ids;
	bool found; /* a known term, other than the space that pads all n-grams */
};

static void find_word(void *arg, const char *word, size_t length)
{
	struct word_lookup *lookup = arg;
	uint32_t id = vocabulary_find(lookup->known, word, length);

	lookup->found |= id != VOCABULARY_NONE && (length > 1 || word[0] != ' ');
	buf_add(lookup->ids, &id, sizeof(id));
}

/* Looks up the strings of a valid record, and encodes it. */
static void add_sample(const struct csv_rows *r, struct slice *slice, size_t line)
{
	const struct schema_table *schema = &r->schema;
	struct cells cells = { .numbers = slice->numbers,
			       .stride = 1,
			       .categories = slice->categories };
	struct word_lookup lookup = { .known = &schema->texts, .ids = &slice->words };
	bool has_text = false;

	slice->words.length = 0;
	for (size_t i = schema->numbers; i < schema->feature_count; i++) {
		size_t slot = schema->features[i]->slot;
		bool text = schema->features[i]->kind == CELL_TEXT;

		slice->categories[slot] =
			text ? VOCABULARY_NONE : find_category(r, slice, slot, line);
		has_text |= text && slice->strings[slot][0];
		if (text)
			cells_split(slice->strings[slot], schema, r->params->version, find_word,
				    &lookup);
	}
	slice->unknown += has_text && !lookup.found;
	cells.words = (void *)slice->words.data;
	cells.word_count = slice->words.length / sizeof(*cells.words);
	if (schema->words)
		sparse_builder_begin_row(&slice->samples);
	cells_encode(&cells, schema, &slice->samples.index, &slice->samples.value);
}

/* Returns 0, 1 if the record is incomplete, or -1. */
static int add_record(const struct csv_rows *r, struct slice *slice, const struct record *record,
		      struct error *err)
{
	slice->incomplete = false;
	for (size_t i = 0; i < record->count; i++) {
		const struct column *column = &r->columns[i];

		if (column_has_words(column))
			slice->strings[column->slot] = record->fields[i];
		else if (column->kind == CELL_NUMBER && parse_number(r, slice, record, i, err) < 0)
			return error_prefix_line(err, r->layout->name, record->line);
	}
	if (slice->incomplete) {
		error_set(err,
			  "%s:%zu: a number is missing, and the model file has no column means; "
			  "fill it in, or retrain with data.missing: mean",
			  r->layout->name, record->line);
		return 1;
	}
	add_sample(r, slice, record->line);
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
		else if (got > 0 || r->env.skips)
			rows_add_bad(rows, rows->data.count);
		else
			break;
	}
	rows->failed = got < 0;
}

/* Runs on any thread. */
static void parse_slice(void *arg, size_t i, size_t member)
{
	struct csv_rows *r = arg;
	size_t words = r->schema.words;
	struct slice slice = { .numbers = xcalloc(r->schema.numbers, sizeof(*slice.numbers)),
			       .strings = xcalloc(words, sizeof(*slice.strings)),
			       .categories = xcalloc(words, sizeof(*slice.categories)),
			       .gaps = &r->gaps[i],
			       .unseen = r->unseen + i * words };
	struct dataset *data = &r->rows[i].data;

	(void)member;
	*slice.gaps = (struct gaps){ 0 };
	memset(slice.unseen, 0, words * sizeof(*slice.unseen));
	read_slice(r, &r->texts[i], &slice, &r->rows[i]);
	r->unknown += slice.unknown;
	data->shape = r->env.about->shape;
	if (words)
		data->sparse = sparse_builder_take(&slice.samples);
	else
		data->floats = (void *)buf_take(&slice.samples.value);
	free(slice.numbers);
	free(slice.strings);
	free(slice.categories);
	buf_release(&slice.words);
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
	struct schema_match match;

	if (table_reader_open(&r->reader, r->env.path, r->params, &r->schema, &r->notes, err) < 0)
		return -1;
	r->layout = layout = table_reader_layout(r->reader);
	r->columns = columns_new(layout->names, layout->width);
	match = (struct schema_match){ &r->schema, layout->name, r->columns, layout->width };
	if (schema_match_inputs(&match, &r->base.labelled, err) < 0)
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
	SCOPED(table_slice_release) struct table_slice copy = { 0 };
	struct table_dialect found;
	SCOPED_BUF struct buf notes = { 0 };

	if (r->decided)
		return;
	table_slice_fill(&copy, r->layout, r->texts[0].text.data, r->texts[0].text.length, 0);
	table_slice_first(&copy, &layout);
	found = table_layout_dialect(&layout, r->columns, &r->schema.dialect, &notes);
	r->decided = found.confirmed && found.decimal != DECIMAL_AUTO;
	r->rules.decimal = found.decimal;
	if (found.confirmed && !r->decided && r->params->version < 4)
		r->rules.decimal = r->schema.dialect.decimal;
	if (notes.length && !r->doubted)
		buf_add(&r->notes, notes.data, notes.length);
	r->doubted = r->doubted || notes.length;
	records_free(layout.first, layout.first_count);
}

/* Warns about the first slice with unseen categories. */
static void note_unseen(struct csv_rows *r, const struct unseen *unseen)
{
	size_t columns = 0;

	for (size_t i = 0; !r->warned && i < r->schema.feature_count; i++) {
		const struct column *column = r->schema.features[i];
		size_t slot = column->slot, position = (size_t)(column - r->schema.columns);

		if (column->kind == CELL_CATEGORY && unseen[slot].category && columns++ == 0)
			buf_addf(&r->notes, "%s:%zu: %s has unseen categories, such as '%s'",
				 r->layout->name, unseen[slot].line,
				 column_show(column->name, position).text, unseen[slot].category);
	}
	csv_note_unseen_end(columns, &r->notes);
	r->warned = r->warned || columns;
}

static void note_unknown(struct csv_rows *r)
{
	if (r->unknown)
		buf_addf(&r->notes,
			 "'%s': the text of %zu row%s has no %s that the model knows, so it does "
			 "not inform the prediction\n",
			 r->layout->name, (size_t)r->unknown, r->unknown == 1 ? "" : "s",
			 r->schema.ngrams ? "n-gram" : "word");
	r->unknown = 0;
}

static void add_gaps(struct gaps *sum, const struct gaps *more)
{
	if (sum->count)
		sum->count += more->count;
	else
		*sum = *more;
}

static void note_gaps(struct csv_rows *r)
{
	struct gaps *gaps = &r->all_gaps;

	if (gaps->count)
		buf_addf(&r->notes, "%s:%zu: %s has a missing value (%zu in the file); %s\n",
			 r->layout->name, gaps->line,
			 column_show(r->columns[gaps->column].name, gaps->column).text, gaps->count,
			 r->schema.standardises ? "using the mean of the training data"
						: "such rows have no prediction");
	gaps->count = 0;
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
		note_unknown(r);
		note_gaps(r);
		r->rows[0].data.shape = r->env.about->shape;
		*count = r->notes.length > 0;
	} else {
		find_decimal(r);
		thread_pool_run(r->env.pool, *count, parse_slice, r);
	}
	for (size_t i = 0; i < *count; i++) {
		if (got > 0) {
			table_reader_count(r->reader, &r->texts[i]);
			add_gaps(&r->all_gaps, &r->gaps[i]);
			note_unseen(r, r->unseen + i * r->schema.words);
		}
		if (r->notes.length)
			r->rows[i].data.notes = buf_take(&r->notes);
	}
	return *count > 0;
}

int csv_rows_open(const void *params_of_format, const struct rows_env *env,
		  struct rows_reader **out, struct error *err)
{
	const struct table_params *params = csv_table_params(params_of_format);
	struct csv_rows *r = xcalloc(1, sizeof(*r));

	r->base = (struct rows_reader){ .next = csv_rows_next, .close = csv_rows_close };
	*out = &r->base;
	r->env = *env;
	r->params = params;
	r->rules.legacy = params->version < 4;
	if (schema_table_read(&r->schema, env->schema, &params->text, true, err) < 0 ||
	    numeral_set_na(&r->rules, r->schema.na_values.values, r->schema.na_values.count, err) <
		    0)
		return -1;
	schema_table_ignore_case(&r->schema);
	r->threads = thread_pool_threads(env->pool);
	r->texts = xcalloc(r->threads, sizeof(*r->texts));
	r->rows = xcalloc(r->threads, sizeof(*r->rows));
	r->gaps = xcalloc(r->threads, sizeof(*r->gaps));
	r->unseen = xcalloc(r->threads * r->schema.words, sizeof(*r->unseen));
	return 0;
}
