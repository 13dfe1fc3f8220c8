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
#include "lib/base/units.h"
#include "runtime/data/table/column_names.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/record.h"

enum { NUMBER = 32 };

/* `column` is a name among the training file's `names`, or a 1-based number. */
static struct schema_column *table_add_column(struct schema_table *table,
					      struct column_names *names, const struct json *column,
					      enum cell_kind kind)
{
	bool word = kind == CELL_CATEGORY || kind == CELL_TEXT;
	const char *name = json_text(column);
	struct cells_code *code = &table->code;
	struct schema_column *added;

	table->columns = xgrow(table->columns, table->count, sizeof(*table->columns));
	added = &table->columns[table->count++];
	*added = (struct schema_column){
		.name = name ? xstrdup(name) : NULL,
		.place = name ? column_names_claim(names, name) : (size_t)json_count(column, 0) - 1,
		.kind = kind,
		.slot = word ? code->words : table->numbers,
	};
	if (added->place != SIZE_MAX && added->place >= table->width)
		table->width = added->place + 1;
	if (word) {
		code->categories = xgrow(code->categories, code->words, sizeof(*code->categories));
		code->first = xgrow(code->first, code->words, sizeof(*code->first));
		code->categories[code->words] = (struct vocabulary){ 0 };
		code->first[code->words++] = code->columns;
	}
	return added;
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

	if (table->code.words == 0)
		return false;
	last = &table->columns[table->count - 1];
	if (last->kind != CELL_CATEGORY)
		return false;
	return name ? last->name && strcmp(last->name, name) == 0
		    : !last->name && last->place + 1 == json_count(column, 0);
}

static void add_inputs(struct schema_table *table, const struct json *schema,
		       struct column_names *names)
{
	const struct json *inputs = json_get(schema, "inputs");

	for (size_t i = 0; i < json_size(inputs); i++) {
		const struct json *input = json_at(inputs, i), *column = json_get(input, "column");
		const char *word = json_get_text(input, "word");

		if (!word) {
			bool percent = json_get_bool(input, "percent", false);

			table_add_column(table, names, column, CELL_NUMBER)->unit =
				numeral_unit_of(percent ? "%" : json_get_text(input, "unit"));
			add_number(table, input);
			continue;
		}
		if (column && !is_last(table, column))
			table_add_column(table, names, column, CELL_CATEGORY);
		vocabulary_add(column ? &table->code.categories[table->code.words - 1]
				      : &table->code.texts,
			       word, strlen(word));
		table->code.columns++;
	}
}

/* All text columns share their inputs, the last ones. */
static void add_texts(struct schema_table *table, const struct json *schema,
		      struct column_names *names, const struct opt_texts *named)
{
	const struct json *texts = json_get(schema, "texts");

	if (table->code.texts.count == 0)
		return;
	for (size_t i = 0; i < json_size(texts); i++)
		table_add_column(table, names, json_at(texts, i), CELL_TEXT);
	for (size_t i = 0; !texts && i < named->count; i++) {
		struct json *name = json_array_new();

		json_add_text(name, NULL, named->values[i]);
		table_add_column(table, names, json_at(name, 0), CELL_TEXT);
		json_free(name);
	}
}

/* Adjacent categorical columns of one name are read as one, so a common word would be lost. In a
 * join, a table may contribute only the labels. */
static int check_words(const struct schema_table *table, bool joins, struct error *err)
{
	size_t inputs = table->numbers + table->code.texts.count;

	for (size_t i = 0; i < table->code.words; i++)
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

	if (vocabulary_has(&table->labels, text))
		return true;
	if (numeral_read(&value, text, table->dialect.decimal, &ignored) < 0)
		return false;
	snprintf(number, sizeof(number), "%.15g", value);
	return table->labels.count == 0 || vocabulary_has(&table->labels, number);
}

int schema_table_read(struct schema_table *out, const struct json *schema,
		      const struct frame_params *params, struct error *err)
{
	const struct json *label = json_get(json_get(schema, "label"), "column");
	const struct json *na = json_get(schema, "na_values"),
			  *columns = json_get(schema, "columns");
	const char *decimal = json_get_text(schema, "decimal");
	const char *delimiter = json_get_text(schema, "delimiter");
	const char *unit = json_get_text(json_get(schema, "label"), "unit");
	struct column_names names = { 0 };

	*out = (struct schema_table){ 0 };
	for (size_t i = 0; i < json_size(columns); i++)
		column_names_add(&names, json_text(json_at(columns, i)));
	add_inputs(out, schema, &names);
	add_texts(out, schema, &names, &params->text);
	table_add_column(out, &names, label, CELL_LABEL);
	column_names_release(&names);
	if (unit)
		out->columns[out->count - 1].unit = numeral_unit_of(unit);
	add_labels(out, json_get(json_get(schema, "label"), "classes"));
	if (json_size(columns))
		out->width = json_size(columns);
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
	cells_code_release(&table->code);
	opt_texts_release(&table->na_values);
	vocabulary_release(&table->labels);
	free(table->columns);
	free(table->missing);
	free(table->shift);
	free(table->scale);
	*table = (struct schema_table){ 0 };
}

bool schema_table_fits(const struct schema_table *table, const struct record *header)
{
	struct column_names names = { 0 };
	bool fits = true;

	for (size_t i = 0; i < header->count; i++)
		column_names_add(&names, header->fields[i]);
	for (size_t i = 0; fits && i + 1 < table->count; i++)
		fits = table->columns[i].name &&
		       column_names_find(&names, table->columns[i].name) != SIZE_MAX;
	column_names_release(&names);
	return fits;
}

static void take_feature(struct column *column, const struct schema_column *feature)
{
	column->kind = feature->kind;
	column->slot = feature->slot;
	column->unit = feature->unit;
}

static int refuse_absent(const struct column_names *names, const char *name, const char *path,
			 struct error *err)
{
	const char *near = column_names_suggest(names, name);

	if (column_names_find(names, name) != SIZE_MAX)
		return error_set(err, "'%s' has fewer columns named '%s' than the training data",
				 path, name);
	if (near)
		return error_set(
			err, "'%s' has no column '%s', which the model needs; did you mean '%s'?",
			path, name, near);
	return error_set(
		err, "'%s' has no column '%s', which the model needs%s", path, name,
		names->count > 1 ? "" : "; if the file has no header, use --set data.header=no");
}

static int match_names(const struct schema_table *table, const char *path, struct column *columns,
		       size_t width, bool *labelled, struct error *err)
{
	const struct schema_column *label = &table->columns[table->count - 1];
	struct column_names names = { 0 };
	int status = 0;

	for (size_t i = 0; i < width; i++)
		column_names_add(&names, columns[i].name);
	for (const struct schema_column *at = table->columns; status == 0 && at < label; at++) {
		size_t found = column_names_claim(&names, at->name);

		if (found == SIZE_MAX)
			status = refuse_absent(&names, at->name, path, err);
		else
			take_feature(&columns[found], at);
	}
	*labelled = column_names_claim(&names, label->name) != SIZE_MAX;
	column_names_release(&names);
	return status;
}

static int compare_places(const void *first, const void *second)
{
	const struct schema_column *a = first, *b = second;

	return (a->place > b->place) - (a->place < b->place);
}

/* The file has all columns of the training file, or only the features, in their original order. */
static int match_positions(const struct schema_table *table, const char *path,
			   struct column *columns, size_t width, bool *labelled, struct error *err)
{
	size_t features = table->count - 1;
	bool whole = width == table->width, known = true;
	struct schema_column *sorted;

	for (size_t i = 0; i < table->count; i++)
		known = known && table->columns[i].place < table->width;
	if (!known)
		return error_set(
			err,
			"'%s' has no header; the model needs column names to find its features",
			path);
	if (!whole && width != features)
		return error_set(
			err,
			"cannot match the columns of '%s' to the model: the file has %zu columns "
			"and the training data had %zu; add a header line with the column names",
			path, width, table->width);
	sorted = xcalloc(features, sizeof(*sorted));
	for (size_t i = 0; i < features; i++)
		sorted[i] = table->columns[i];
	qsort(sorted, features, sizeof(*sorted), compare_places);
	for (size_t i = 0; i < features; i++)
		take_feature(&columns[whole ? sorted[i].place : i], &sorted[i]);
	free(sorted);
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
	return named ? match_names(table, path, columns, width, labelled, err)
		     : match_positions(table, path, columns, width, labelled, err);
}
