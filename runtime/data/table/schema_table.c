/* Columns, vocabularies and scaling of a table, as the schema of a trained model has them. */
#include "runtime/data/table/schema_table.h"

#include <math.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/suggest.h"
#include "lib/base/units.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/record.h"

enum { NUMBER = 32 };

/* Place of a column in the training file: `column` is its name, or its number from 1. */
static size_t find_place(const struct json *columns, const struct json *column)
{
	const char *name = json_text(column), *other;

	if (!name)
		return (size_t)json_count(column, 0) - 1;
	for (size_t i = 0; i < json_size(columns); i++)
		if ((other = json_text(json_at(columns, i))) && strcmp(name, other) == 0)
			return i;
	return SIZE_MAX;
}

static void table_add_column(struct schema_table *table, const struct json *schema,
			     const struct json *column, enum cell_kind kind)
{
	bool word = kind == CELL_CATEGORY || kind == CELL_TEXT;
	struct schema_column *added;

	table->columns = xgrow(table->columns, table->count, sizeof(*table->columns));
	added = &table->columns[table->count++];
	*added = (struct schema_column){
		.name = json_text(column) ? xstrdup(json_text(column)) : NULL,
		.place = find_place(json_get(schema, "columns"), column),
		.kind = kind,
		.slot = word ? table->words : table->numbers,
	};
	if (added->place != SIZE_MAX && added->place >= table->width)
		table->width = added->place + 1;
	if (!word)
		return;
	table->kinds = xgrow(table->kinds, table->words, sizeof(*table->kinds));
	table->code.categories =
		xgrow(table->code.categories, table->words, sizeof(*table->code.categories));
	table->code.first = xgrow(table->code.first, table->words, sizeof(*table->code.first));
	table->kinds[table->words] = kind;
	table->code.categories[table->words] = (struct vocabulary){ 0 };
	table->code.first[table->words++] = table->code.columns;
}

static void add_number(struct schema_table *table, const struct json *input)
{
	size_t k = table->numbers++;

	table->missing = xgrow(table->missing, k, sizeof(*table->missing));
	table->shift = xgrow(table->shift, k, sizeof(*table->shift));
	table->scale = xgrow(table->scale, k, sizeof(*table->scale));
	table->missing[k] = json_get_real(input, "missing", NAN);
	table->shift[k] = json_get_real(input, "shift", 0);
	table->scale[k] = json_get_real(input, "scale", 1);
	table->code.columns++;
}

/* True if the last column is this one. */
static bool is_last(const struct schema_table *table, const struct json *column)
{
	const char *name = json_text(column);
	const struct schema_column *last;

	if (table->words == 0)
		return false;
	last = &table->columns[table->count - 1];
	if (last->kind != CELL_CATEGORY)
		return false;
	return name ? last->name && strcmp(last->name, name) == 0
		    : !last->name && last->place + 1 == json_count(column, 0);
}

static void add_inputs(struct schema_table *table, const struct json *schema)
{
	const struct json *inputs = json_get(schema, "inputs");

	for (size_t i = 0; i < json_size(inputs); i++) {
		const struct json *input = json_at(inputs, i), *column = json_get(input, "column");
		const char *word = json_get_text(input, "word");

		if (!word) {
			table_add_column(table, schema, column, CELL_NUMBER);
			add_number(table, input);
			table->columns[table->count - 1].unit =
				numeral_unit_of(json_get_bool(input, "percent", false)
							? "%"
							: json_get_text(input, "unit"));
			continue;
		}
		if (column && !is_last(table, column))
			table_add_column(table, schema, column, CELL_CATEGORY);
		vocabulary_add(column ? &table->code.categories[table->words - 1]
				      : &table->code.texts,
			       word, strlen(word));
		table->code.columns++;
	}
}

/* All text columns share their inputs, the last ones. */
static void add_texts(struct schema_table *table, const struct json *schema,
		      const struct opt_texts *named)
{
	const struct json *texts = json_get(schema, "texts");
	size_t first = table->code.columns - table->code.texts.count, old = table->words;

	if (table->code.texts.count == 0)
		return;
	for (size_t i = 0; i < json_size(texts); i++)
		table_add_column(table, schema, json_at(texts, i), CELL_TEXT);
	for (size_t i = 0; !texts && i < named->count; i++) {
		struct json *name = json_array_new();

		json_add_text(name, NULL, named->values[i]);
		table_add_column(table, schema, json_at(name, 0), CELL_TEXT);
		json_free(name);
	}
	for (size_t i = old; i < table->words; i++)
		table->code.first[i] = first;
}

/* Two columns of one name and with a common word would be one. */
/* In a join, a table may contribute only the labels. */
static int check_words(const struct schema_table *table, bool joins, struct error *err)
{
	size_t inputs = table->numbers + table->code.texts.count;

	for (size_t i = 0; i < table->words; i++)
		inputs += table->code.categories[i].count;
	if (inputs != table->code.columns || (inputs == 0 && !joins))
		return error_set(err, "the model file's description of the input data is corrupt "
				      "or has duplicate column names");
	return 0;
}

/* Adds the text of each class, and the plain spelling of its value. */
static void add_labels(struct schema_table *table, const struct json *classes)
{
	for (size_t i = 0; i < json_size(classes); i++) {
		const char *text = json_text(json_at(classes, i));
		double value = json_number(json_at(classes, i), 0);
		struct error ignored;
		char number[NUMBER];

		if (text)
			vocabulary_add(&table->labels, text, strlen(text));
		if (text && units_real(&value, text, &ignored) < 0)
			continue;
		snprintf(number, sizeof(number), "%.15g", value);
		vocabulary_add(&table->labels, number, strlen(number));
	}
}

bool schema_table_has_label(const struct schema_table *table, const char *text)
{
	struct error ignored;
	char number[NUMBER];
	double value;

	if (vocabulary_find(&table->labels, text, strlen(text)) != VOCABULARY_NONE)
		return true;
	if (numeral_read(&value, text, table->dialect.decimal, &ignored) < 0)
		return false;
	snprintf(number, sizeof(number), "%.15g", value);
	return table->labels.count == 0 ||
	       vocabulary_find(&table->labels, number, strlen(number)) != VOCABULARY_NONE;
}

int schema_table_read(struct schema_table *out, const struct json *schema,
		      const struct frame_params *params, struct error *err)
{
	const struct json *label = json_get(json_get(schema, "label"), "column");
	const struct json *na = json_get(schema, "na_values");
	const char *decimal = json_get_text(schema, "decimal");
	const char *delimiter = json_get_text(schema, "delimiter");
	const char *unit = json_get_text(json_get(schema, "label"), "unit");

	*out = (struct schema_table){ 0 };
	out->code.next_word = cells_splitter(params->version);
	add_inputs(out, schema);
	add_texts(out, schema, &params->text);
	table_add_column(out, schema, label, CELL_LABEL);
	if (unit)
		out->columns[out->count - 1].unit = numeral_unit_of(unit);
	add_labels(out, json_get(json_get(schema, "label"), "classes"));
	out->code.words = out->words;
	if (json_size(json_get(schema, "columns")))
		out->width = json_size(json_get(schema, "columns"));
	if (decimal)
		out->dialect.decimal = decimal[0] == ',' ? DECIMAL_COMMA : DECIMAL_POINT;
	out->dialect.delimiter = delimiter ? delimiter[0] : '\0';
	for (size_t i = 0; i < json_size(na) && json_text(json_at(na, i)); i++)
		opt_texts_add(&out->na_values, json_text(json_at(na, i)));
	out->rules.legacy = params->version < 4;
	if (numeral_set_na(&out->rules, out->na_values.values, out->na_values.count, err) < 0)
		return -1;
	return check_words(out, params->join, err);
}

void schema_table_release(struct schema_table *table)
{
	for (size_t i = 0; i < table->count; i++)
		free(table->columns[i].name);
	table->code.words = table->words;
	cells_code_release(&table->code);
	opt_texts_release(&table->na_values);
	vocabulary_release(&table->labels);
	free(table->columns);
	free(table->missing);
	free(table->shift);
	free(table->scale);
	free(table->kinds);
	*table = (struct schema_table){ 0 };
}

/* Index of the name, exactly or else in another spelling, among those not yet used; SIZE_MAX:
 * none. */
static size_t find_name(const char *wanted, const char *const *names, const bool *used,
			size_t count)
{
	size_t near = SIZE_MAX;

	for (size_t i = 0; i < count; i++) {
		if (used && used[i])
			continue;
		if (strcmp(names[i], wanted) == 0)
			return i;
		if (near == SIZE_MAX && suggest_same(names[i], wanted))
			near = i;
	}
	return near;
}

bool schema_table_fits(const struct schema_table *table, const struct record *names)
{
	const char *const *fields = (const char *const *)names->fields;

	for (size_t i = 0; i + 1 < table->count; i++)
		if (!table->columns[i].name ||
		    find_name(table->columns[i].name, fields, NULL, names->count) == SIZE_MAX)
			return false;
	return true;
}

static int match_names(const struct schema_table *table, const char *path, struct column *columns,
		       size_t width, bool *labelled, struct error *err)
{
	const char **names = xcalloc(width, sizeof(*names));
	bool *used = xcalloc(width, sizeof(*used));
	const char *more = width > 1 ? "" : "; if the file has no header, use --set data.header=no";
	int status = 0;

	for (size_t i = 0; i < width; i++)
		names[i] = columns[i].name;
	for (size_t i = 0; status == 0 && i < table->count; i++) {
		const struct schema_column *column = &table->columns[i];
		size_t at = find_name(column->name, names, used, width);
		const char *near = at == SIZE_MAX ? suggest(column->name, names, width) : NULL;

		if (at != SIZE_MAX) {
			used[at] = true;
			columns[at].kind = column->kind == CELL_LABEL ? CELL_OMITTED : column->kind;
			columns[at].slot = column->slot;
			columns[at].unit = column->unit;
			*labelled = column->kind == CELL_LABEL;
		} else if (column->kind != CELL_LABEL &&
			   find_name(column->name, names, NULL, width) != SIZE_MAX) {
			status = error_set(
				err, "'%s' has fewer columns named '%s' than the training data",
				path, column->name);
		} else if (column->kind != CELL_LABEL) {
			status = error_set(err,
					   "'%s' has no column '%s', which the model needs%s%s%s",
					   path, column->name, near ? "; did you mean '" : more,
					   near ? near : "", near ? "'?" : "");
		}
	}
	free(names);
	free(used);
	return status;
}

/* The file has the columns of the training file, with or without the label, or just those that the
 * model reads. If the training file had one more column than these and the label, a file without
 * the label could as well lack that one. */
static int match_places(const struct schema_table *table, const char *path, struct column *columns,
			size_t width, bool *labelled, struct error *err)
{
	size_t used = table->count - 1, label = table->columns[used].place;
	bool whole = width == table->width, known = table->width > 0;
	bool bare = width + 1 == table->width && table->width != used + 2;

	for (size_t i = 0; i < table->count; i++)
		known = known && table->columns[i].place != SIZE_MAX;
	if (!known)
		return error_set(
			err,
			"'%s' has no header; the model needs column names to find its features",
			path);
	if (!whole && width != used)
		return error_set(
			err,
			"cannot match the columns of '%s' to the model: the file has %zu columns "
			"and the training data had %zu; add a header line with the column names",
			path, width, table->width);
	for (size_t place = 0, next = 0; place < table->width; place++)
		for (size_t i = 0; i < used; i++) {
			size_t at = whole ? place : bare ? place - (place > label) : next;

			if (table->columns[i].place != place || place == label)
				continue;
			columns[at].kind = table->columns[i].kind;
			columns[at].slot = table->columns[i].slot;
			columns[at].unit = table->columns[i].unit;
			next++;
		}
	*labelled = whole;
	return 0;
}

int schema_table_match(const struct schema_table *table, const char *path, struct column *columns,
		       size_t width, bool *labelled, struct error *err)
{
	bool named = columns[0].name != NULL;

	for (size_t i = 0; i < table->count; i++)
		named = named && table->columns[i].name;
	for (size_t i = 0; i < width; i++)
		columns[i].kind = CELL_OMITTED;
	*labelled = false;
	return named ? match_names(table, path, columns, width, labelled, err)
		     : match_places(table, path, columns, width, labelled, err);
}
