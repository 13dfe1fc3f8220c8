/* The schema of a table, and its stored form. */
#include "runtime/data/schema/schema_table.h"

#include <float.h>
#include <math.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "runtime/data/text/spelling.h"

enum { NUMBER = 32, MOST_WIDTH = 1 << 20 };

/* Stands for infinity, which JSON lacks. Dividing a float by it gives a float of 0, so programs
 * that apply a stored schema need no special case. */
#define CONSTANT_SCALE 1e300

struct folded_categories {
	struct vocabulary texts; /* case-folded */
	uint32_t *ids; /* [texts.count] of their categories; VOCABULARY_NONE: there are several */
};

static const struct scaling unscaled = { .scale = 1, .missing = NAN };

/* Sets `features` and `label`, once the columns are complete. */
static void list_features(struct schema_table *schema)
{
	static const enum cell_kind order[] = { CELL_NUMBER, CELL_CATEGORY, CELL_TEXT };
	struct column *end = schema->columns + schema->width + schema->unplaced;

	schema->features = xcalloc(schema->numbers + schema->words, sizeof(struct column *));
	for (size_t k = 0; k < ARRAY_SIZE(order); k++)
		for (struct column *column = schema->columns; column < end; column++)
			if (column->kind == order[k])
				schema->features[schema->feature_count++] = column;
	for (struct column *column = schema->columns; column < end && !schema->label; column++)
		if (column->kind == CELL_LABEL)
			schema->label = column;
}

void schema_table_init(struct schema_table *schema, const char *path, const struct column *columns,
		       size_t width)
{
	schema->path = path;
	schema->width = width;
	schema->columns = xcalloc(width, sizeof(*columns));
	for (size_t i = 0; i < width; i++) {
		schema->columns[i] = columns[i];
		schema->columns[i].name = columns[i].name ? xstrdup(columns[i].name) : NULL;
	}
	columns_assign_slots(schema->columns, width, &schema->numbers, &schema->words);
	schema->categories = xcalloc(schema->words, sizeof(*schema->categories));
	schema->constant = xcalloc(schema->words, sizeof(*schema->constant));
	schema->scaling = xcalloc(schema->numbers, sizeof(*schema->scaling));
	for (size_t k = 0; k < schema->numbers; k++)
		schema->scaling[k] = unscaled;
	list_features(schema);
}

void schema_table_set_na(struct schema_table *schema, const struct opt_texts *na_values)
{
	for (size_t i = 0; i < na_values->count; i++)
		opt_texts_add(&schema->na_values, na_values->values[i]);
}

void schema_table_learn_number(struct schema_table *schema, size_t slot, double mean,
			       double deviation, bool imputes)
{
	struct scaling *scaling = &schema->scaling[slot];

	if (imputes)
		scaling->missing = mean;
	if (schema->standardises) {
		scaling->shift = mean;
		scaling->scale = deviation;
	}
}

bool schema_table_zero_constant(struct schema_table *schema, size_t slot, double spread)
{
	struct scaling *scaling = &schema->scaling[slot];

	if (!schema->ignores_constants || !schema->standardises ||
	    spread > 2 * DBL_EPSILON * fabs(scaling->shift))
		return false;
	scaling->scale = CONSTANT_SCALE;
	return true;
}

void schema_table_mark_constants(struct schema_table *schema, size_t rows)
{
	for (size_t j = 0; schema->ignores_constants && j < schema->words; j++)
		if (schema->categories[j].count == 1)
			schema->constant[j] = schema->categories[j].words[0].times == rows;
}

void schema_table_learn_words(struct schema_table *schema, const struct vocabulary *counted,
			      size_t most_words, size_t min_frequency)
{
	const struct vocabulary *texts = &counted[schema->words];
	size_t frequent = 0;

	for (size_t i = 0; i < texts->count && frequent < most_words; i++)
		frequent += texts->words[i].times >= min_frequency;
	for (size_t j = 0; j < schema->words; j++)
		vocabulary_copy_ranked(&schema->categories[j], &counted[j], SIZE_MAX);
	vocabulary_copy_ranked(&schema->texts, texts, frequent);
}

size_t schema_table_inputs(const struct schema_table *schema)
{
	size_t inputs = schema->numbers + schema->texts.count;

	for (size_t j = 0; j < schema->words; j++)
		inputs += schema->categories[j].count;
	return inputs;
}

void schema_table_ignore_case(struct schema_table *schema)
{
	schema->folded = xcalloc(schema->words, sizeof(*schema->folded));
	for (size_t j = 0; j < schema->words; j++) {
		const struct vocabulary *known = &schema->categories[j];
		struct folded_categories *folded = &schema->folded[j];

		folded->ids = xcalloc(known->count, sizeof(*folded->ids));
		for (uint32_t id = 0; id < known->count; id++) {
			SCOPED_FREE char *text = spelling_casefold(known->words[id].text);
			uint32_t at = vocabulary_add(&folded->texts, text, strlen(text));

			folded->ids[at] = folded->texts.words[at].times == 1 ? id : VOCABULARY_NONE;
		}
	}
}

uint32_t schema_table_category(const struct schema_table *schema, size_t slot, const char *text)
{
	uint32_t id = vocabulary_find(&schema->categories[slot], text, strlen(text));
	SCOPED_FREE char *key = NULL;

	if (schema->constant[slot])
		return 0;
	if (id != VOCABULARY_NONE || !schema->folded)
		return id;
	key = spelling_casefold(text);
	id = vocabulary_find(&schema->folded[slot].texts, key, strlen(key));
	return id == VOCABULARY_NONE ? id : schema->folded[slot].ids[id];
}

void schema_table_release(struct schema_table *schema)
{
	for (size_t j = 0; schema->folded && j < schema->words; j++) {
		vocabulary_release(&schema->folded[j].texts);
		free(schema->folded[j].ids);
	}
	free(schema->folded);
	for (size_t j = 0; j < schema->words; j++)
		vocabulary_release(&schema->categories[j]);
	columns_free(schema->columns, schema->width + schema->unplaced);
	opt_texts_release(&schema->na_values);
	vocabulary_release(&schema->texts);
	vocabulary_release(&schema->spellings);
	json_free(schema->classes);
	free(schema->features);
	free(schema->scaling);
	free(schema->categories);
	free(schema->constant);
	*schema = (struct schema_table){ 0 };
}

static void write_column(struct json *to, const char *key, const struct schema_table *schema,
			 const struct column *column)
{
	if (column_has_name(column))
		json_add_text(to, key, column->name);
	else
		json_add_count(to, key, (size_t)(column - schema->columns) + 1);
}

/* Lists the columns of a kind; CELL_OMITTED: all columns. */
static void write_columns(struct json *to, const char *key, const struct schema_table *schema,
			  enum cell_kind kind)
{
	struct json *list = json_add_array(to, key);

	for (size_t i = 0; i < schema->width; i++)
		if (kind == CELL_OMITTED || schema->columns[i].kind == kind)
			write_column(list, NULL, schema, &schema->columns[i]);
}

static void write_number(struct json *inputs, const struct schema_table *schema,
			 const struct column *column)
{
	const struct scaling *scaling = &schema->scaling[column->slot];
	struct json *input = json_add_object(inputs, NULL);

	write_column(input, "column", schema, column);
	if (strcmp(column->unit.text, "%") == 0)
		json_add_bool(input, "percent", true);
	else if (column->unit.text[0])
		json_add_text(input, "unit", column->unit.text);
	if (!isnan(scaling->missing))
		json_add_real(input, "missing", scaling->missing);
	if (schema->standardises) {
		json_add_real(input, "shift", scaling->shift);
		json_add_real(input, "scale", scaling->scale);
	}
}

/* `column` is NULL for the words of the texts, which share their inputs. */
static void write_words(struct json *inputs, const struct schema_table *schema,
			const struct column *column)
{
	const struct vocabulary *words =
		column ? &schema->categories[column->slot] : &schema->texts;

	for (size_t i = 0; i < words->count; i++) {
		struct json *input = json_add_object(inputs, NULL);

		if (column)
			write_column(input, "column", schema, column);
		json_add_text(input, "word", words->words[i].text);
		if (column && schema->constant[column->slot])
			json_add_bool(input, "constant", true);
	}
}

static void write_inputs(struct json *to, const struct schema_table *schema)
{
	struct json *inputs = json_add_array(to, "inputs");

	for (size_t i = 0; i < schema->feature_count; i++) {
		const struct column *column = schema->features[i];

		if (column->kind == CELL_NUMBER)
			write_number(inputs, schema, column);
		else if (column->kind == CELL_CATEGORY)
			write_words(inputs, schema, column);
	}
	write_words(inputs, schema, NULL);
}

static void write_label(struct json *to, const struct schema_table *schema)
{
	struct json *label = json_add_object(to, "label");
	const char *unit = schema->label->unit.text;

	write_column(label, "column", schema, schema->label);
	if (unit[0] && strcmp(unit, "%") != 0)
		json_add_text(label, "unit", unit);
	if (schema->classes) {
		json_add(label, "classes", json_clone(schema->classes));
	} else if (schema->target_scale > 0) {
		json_add_real(label, "shift", schema->target_shift);
		json_add_real(label, "scale", schema->target_scale);
	}
}

/* Plain numbers need no record, so that they give the same schema in every file format. */
static void write_separators(struct json *to, struct table_dialect dialect)
{
	if (dialect.decimal != DECIMAL_COMMA &&
	    !(dialect.decimal == DECIMAL_POINT && dialect.thousands))
		return;
	json_add_text(to, "decimal", dialect.decimal == DECIMAL_COMMA ? "," : ".");
	if (dialect.delimiter)
		json_add_text(to, "delimiter", (char[]){ dialect.delimiter, '\0' });
}

struct json *schema_table_json(const struct schema_table *schema)
{
	struct json *json = json_object_new();

	write_label(json, schema);
	write_inputs(json, schema);
	if (schema->texts.count)
		write_columns(json, "texts", schema, CELL_TEXT);
	if (schema->ngrams)
		json_add_count(json, "ngrams", schema->ngrams);
	if (schema->normalises)
		json_add_bool(json, "normalise", true);
	write_columns(json, "columns", schema, CELL_OMITTED);
	write_separators(json, schema->dialect);
	if (schema->na_values.count)
		json_add_texts(json, "na_values", schema->na_values.values,
			       schema->na_values.count);
	return json;
}

static size_t widen(size_t width, const struct json *column)
{
	uint64_t number = json_count(column, 0);

	return number > width && number <= MOST_WIDTH ? number : width;
}

/* Early releases did not list the columns, so the highest column number stands for their count. */
static size_t highest_column(const struct json *json)
{
	const struct json *inputs = json_get(json, "inputs"), *texts = json_get(json, "texts");
	size_t width = widen(0, json_get(json_get(json, "label"), "column"));

	for (size_t i = 0; i < json_size(inputs); i++)
		width = widen(width, json_get(json_at(inputs, i), "column"));
	for (size_t i = 0; i < json_size(texts); i++)
		width = widen(width, json_at(texts, i));
	return width;
}

/* The list has a number in place of an empty name, and only numbers if the file had no header. */
static void read_columns(struct schema_table *schema, const struct json *json)
{
	const struct json *list = json_get(json, "columns");
	bool named = false;

	schema->width = json_size(list) ? json_size(list) : highest_column(json);
	schema->columns = columns_new(NULL, schema->width);
	for (size_t i = 0; i < json_size(list); i++)
		named = named || json_text(json_at(list, i));
	for (size_t i = 0; i < schema->width; i++) {
		const char *name = json_text(json_at(list, i));

		schema->columns[i].name = named ? xstrdup(name ? name : "") : NULL;
		schema->columns[i].kind = CELL_OMITTED;
	}
}

/* Gives a role to the column with this name, or else with this 1-based number. */
static struct column *use_column(struct schema_table *schema, struct column_names *names,
				 const char *name, uint64_t number, enum cell_kind kind)
{
	size_t at = name ? column_names_claim(names, name) : (size_t)number - 1;
	struct column *column;

	if (at >= schema->width || schema->columns[at].kind != CELL_OMITTED) {
		at = schema->width + schema->unplaced++;
		schema->columns = xrealloc(schema->columns, at + 1, sizeof(*schema->columns));
		schema->columns[at] = (struct column){ .name = name ? xstrdup(name) : NULL };
	}
	column = &schema->columns[at];
	column->kind = kind;
	if (kind == CELL_NUMBER) {
		column->slot = schema->numbers++;
		schema->scaling = xgrow(schema->scaling, column->slot, sizeof(*schema->scaling));
	} else if (column_has_words(column)) {
		column->slot = schema->words++;
		schema->categories =
			xgrow(schema->categories, column->slot, sizeof(*schema->categories));
		schema->categories[column->slot] = (struct vocabulary){ 0 };
		schema->constant = xgrow(schema->constant, column->slot, sizeof(*schema->constant));
		schema->constant[column->slot] = false;
	}
	return column;
}

static struct column *read_column(struct schema_table *schema, struct column_names *names,
				  const struct json *json, enum cell_kind kind)
{
	return use_column(schema, names, json_text(json), json_count(json, 0), kind);
}

static void read_number(struct schema_table *schema, struct column_names *names,
			const struct json *input)
{
	struct column *column = read_column(schema, names, json_get(input, "column"), CELL_NUMBER);
	bool percent = json_get_bool(input, "percent", false);

	column->unit = numeral_unit_of(percent ? "%" : json_get_text(input, "unit"));
	schema->scaling[column->slot] =
		(struct scaling){ .shift = json_get_real(input, "shift", unscaled.shift),
				  .scale = json_get_real(input, "scale", unscaled.scale),
				  .missing = json_get_real(input, "missing", unscaled.missing) };
}

static bool is_same_column(const struct json *a, const struct json *b)
{
	if (json_text(a) && json_text(b))
		return strcmp(json_text(a), json_text(b)) == 0;
	return !json_text(a) && !json_text(b) && json_count(a, 0) == json_count(b, 0);
}

static void read_inputs(struct schema_table *schema, struct column_names *names,
			const struct json *inputs)
{
	const struct json *categorical = NULL; /* the column whose categories are being read */

	schema->standardises = json_get(json_at(inputs, 0), "scale");
	for (size_t i = 0; i < json_size(inputs); i++) {
		const struct json *input = json_at(inputs, i), *column = json_get(input, "column");
		const char *word = json_get_text(input, "word");

		if (!word) {
			read_number(schema, names, input);
			categorical = NULL;
			continue;
		}
		if (column && !(categorical && is_same_column(categorical, column))) {
			read_column(schema, names, column, CELL_CATEGORY);
			schema->constant[schema->words - 1] =
				json_get_bool(input, "constant", false);
			categorical = column;
		}
		vocabulary_add(column ? &schema->categories[schema->words - 1] : &schema->texts,
			       word, strlen(word));
	}
}

static void read_texts(struct schema_table *schema, struct column_names *names,
		       const struct json *list, const struct opt_texts *recipe)
{
	for (size_t i = 0; i < json_size(list); i++)
		read_column(schema, names, json_at(list, i), CELL_TEXT);
	for (size_t i = 0; !list && i < recipe->count; i++)
		use_column(schema, names, recipe->values[i], 0, CELL_TEXT);
}

/* Adds the text of each class, and the plain spelling of its value. */
static void list_spellings(struct schema_table *schema)
{
	const struct json *classes = schema->classes;

	for (size_t i = 0; i < json_size(classes); i++) {
		const char *text = json_text(json_at(classes, i));
		double value = json_number(json_at(classes, i), 0);
		struct error ignored;
		char number[NUMBER];

		if (text)
			vocabulary_add(&schema->spellings, text, strlen(text));
		if (text && units_real(&value, text, &ignored) < 0)
			continue;
		snprintf(number, sizeof(number), "%.15g", value);
		vocabulary_add(&schema->spellings, number, strlen(number));
	}
}

static void read_label(struct schema_table *schema, struct column_names *names,
		       const struct json *label)
{
	struct column *column = read_column(schema, names, json_get(label, "column"), CELL_LABEL);

	if (json_get_text(label, "unit"))
		column->unit = numeral_unit_of(json_get_text(label, "unit"));
	if (json_get(label, "classes"))
		schema->classes = json_clone(json_get(label, "classes"));
	schema->target_shift = json_get_real(label, "shift", 0);
	schema->target_scale = json_get_real(label, "scale", 0);
	list_spellings(schema);
}

static void read_notation(struct schema_table *schema, const struct json *json)
{
	const struct json *na = json_get(json, "na_values");
	const char *decimal = json_get_text(json, "decimal");
	const char *delimiter = json_get_text(json, "delimiter");

	if (decimal)
		schema->dialect.decimal = decimal[0] == ',' ? DECIMAL_COMMA : DECIMAL_POINT;
	schema->dialect.delimiter = delimiter ? delimiter[0] : '\0';
	for (size_t i = 0; i < json_size(na) && json_text(json_at(na, i)); i++)
		opt_texts_add(&schema->na_values, json_text(json_at(na, i)));
}

int schema_table_read(struct schema_table *out, const struct json *json,
		      const struct opt_texts *texts, bool needs_inputs, struct error *err)
{
	const struct json *inputs = json_get(json, "inputs");
	struct column_names names;

	*out = (struct schema_table){ .path = "model.safetensors", .of_model = true };
	read_columns(out, json);
	names = columns_index(out->columns, out->width);
	read_inputs(out, &names, inputs);
	if (out->texts.count)
		read_texts(out, &names, json_get(json, "texts"), texts);
	read_label(out, &names, json_get(json, "label"));
	column_names_release(&names);
	list_features(out);
	read_notation(out, json);
	out->ngrams = json_get_count(json, "ngrams", 0);
	out->normalises = json_get_bool(json, "normalise", false);
	/* Adjacent categorical columns of one name are read as one, which loses a common word. */
	if (schema_table_inputs(out) != json_size(inputs) || out->ngrams > SCHEMA_LONGEST_NGRAM ||
	    (needs_inputs && json_size(inputs) == 0))
		return error_set(err, "the model file's description of the input data is corrupt "
				      "or has duplicate column names");
	return 0;
}

bool schema_table_has_label(const struct schema_table *schema, const char *text)
{
	struct error ignored;
	char number[NUMBER];
	double value;

	if (vocabulary_has(&schema->spellings, text))
		return true;
	if (numeral_read(&value, text, schema->dialect.decimal, &ignored) < 0)
		return false;
	snprintf(number, sizeof(number), "%.15g", value);
	return schema->spellings.count == 0 || vocabulary_has(&schema->spellings, number);
}
