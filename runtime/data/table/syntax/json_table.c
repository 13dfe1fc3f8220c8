/* Splits lines of JSON into the cells of a table. The columns are the fields of the first records,
 * and those that a recipe or model names. Absent and null fields stay empty. */
#include "runtime/data/table/syntax/json_table.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "runtime/data/schema/schema_table.h"
#include "runtime/data/table/syntax/table_layout.h"
#include "runtime/data/table/syntax/table_params.h"
#include "runtime/data/table/syntax/table_slice.h"
#include "runtime/data/text/json_line.h"
#include "runtime/data/text/signature.h"
#include "runtime/data/text/spelling.h"
#include "runtime/data/text/vocabulary.h"

/* Nested fields are named "a.b", and the elements of an array "a.0". Zeroed is valid and empty. */
struct json_columns {
	struct vocabulary names;   /* the ID is the column */
	struct vocabulary ignored; /* fields that are skipped with all that they contain */
};

struct field {
	uint32_t next;		   /* in column order; 0: none */
	bool value, object, array; /* types seen, apart from null */
	bool irregular;		   /* the arrays are not numbers of one length */
	size_t length;		   /* of the first array */
};

/* The fields of the first records. Field 0 is the record itself, and the head of the list. */
struct survey {
	const struct table_layout *layout;
	struct vocabulary names;
	struct field *fields; /* [names.count] */
	struct buf name;      /* of the current field */
	size_t records;
	uint32_t last; /* previous field of the current record */
	struct json_columns *out;
	struct buf *notes;
};

/* True if data.fields is empty, or lists the field or an object that contains it. */
static bool json_columns_selects(const struct table_layout *layout, const char *name)
{
	const struct opt_texts *fields = &layout->params->fields;

	for (size_t i = 0; i < fields->count; i++)
		if (dotted_starts_with(name, fields->values[i]))
			return true;
	return fields->count == 0;
}

/* True if the model, which the layout must have, uses the field or a part of it. */
static bool json_columns_needs(const struct table_layout *layout, const char *name)
{
	const struct schema_table *model = layout->model;

	for (size_t i = 0; i < model->feature_count; i++)
		if (column_has_name(model->features[i]) &&
		    dotted_starts_with(model->features[i]->name, name))
			return true;
	return false;
}

static void add_name(struct vocabulary *names, const char *name)
{
	vocabulary_add(names, name, strlen(name));
}

/* A new field follows its predecessor in the record, so absent fields do not change the order. */
static struct field *survey_field(struct survey *s)
{
	size_t known = s->names.count;
	uint32_t id = vocabulary_add(&s->names, s->name.data, s->name.length);

	if (id == known) {
		s->fields = xgrow(s->fields, id, sizeof(*s->fields));
		s->fields[id] = (struct field){ .next = s->fields[s->last].next };
		s->fields[s->last].next = id;
	}
	s->last = id;
	return &s->fields[id];
}

static void survey_array(struct field *field, const struct json *array)
{
	size_t length = json_size(array);

	if (!field->array)
		field->length = length;
	field->array = true;
	field->irregular = field->irregular || length == 0 || length != field->length;
	for (size_t i = 0; i < length && !field->irregular; i++)
		field->irregular =
			!json_unset(json_at(array, i)) && !json_line_is_number(json_at(array, i));
}

static void survey_object(struct survey *s, const struct json *object)
{
	size_t prefix = s->name.length;

	for (const char *key = NULL; (key = json_next_key(object, key));) {
		const struct json *value = json_get(object, key);
		struct field *field;

		s->name.length = prefix;
		buf_add(&s->name, key, strlen(key));
		field = survey_field(s);
		if (json_list(value)) {
			survey_array(field, value);
		} else if (json_line_cell(object, key)) {
			field->value = true;
		} else if (!json_unset(value)) {
			field->object = true;
			buf_add(&s->name, ".", 1);
			survey_object(s, value);
		}
	}
}

/* Invalid lines are reported when their rows are read. */
static int survey_lines(struct survey *s, const char *text, size_t length, struct error *err)
{
	struct json_lines lines = { .next = text, .end = text + length };
	struct json *record;
	int got;

	vocabulary_add(&s->names, "\xff", 1); /* not UTF-8, so no key has this name */
	s->fields = xgrow(NULL, 0, sizeof(*s->fields));
	s->fields[0] = (struct field){ 0 };
	while ((got = json_lines_next(&lines, &record, err)) != 0) {
		if (got < 0 && !s->layout->model)
			return error_prefix_line(err, s->layout->name, lines.line);
		s->records++;
		s->last = 0;
		s->name.length = 0;
		survey_object(s, record);
		json_free(record);
	}
	return 0;
}

/* True if the field, or an object that contains it, is ignored. */
static bool is_ignored(const struct json_columns *columns, const char *name)
{
	for (const char *dot = name; (dot = strchr(dot, '.')); dot++)
		if (vocabulary_find(&columns->ignored, name, (size_t)(dot - name)) !=
		    VOCABULARY_NONE)
			return true;
	return vocabulary_has(&columns->ignored, name);
}

static void add_elements(struct survey *s, const char *name, size_t length)
{
	for (size_t i = 0; i < length && s->out->names.count <= TABLE_COLUMNS; i++) {
		s->name.length = 0;
		buf_addf(&s->name, "%s.%zu", name, i);
		add_name(&s->out->names, s->name.data);
	}
}

static void choose_field(struct survey *s, uint32_t id)
{
	const struct field *field = &s->fields[id];
	const char *name = s->names.words[id].text;
	bool mixed = field->value + field->object + field->array > 1;

	if (is_ignored(s->out, name))
		return;
	if (opt_texts_contain(&s->layout->params->omit, name)) {
		add_name(&s->out->names, name);
		add_name(&s->out->ignored, name);
	} else if (mixed || field->irregular) {
		add_name(&s->out->ignored, name);
		buf_addf(s->notes, "'%s': the field '%s' is left out: %s\n", s->layout->name, name,
			 mixed ? "it mixes arrays, objects or single values"
			       : "arrays are read only if they hold numbers and have one length");
	} else if (field->array) {
		add_elements(s, name, field->length);
	} else if (!field->object) {
		add_name(&s->out->names, name);
	}
}

/* Returns false if the first records have no such field. */
static bool choose_within(struct survey *s, const char *outer)
{
	bool found = false;

	for (uint32_t id = s->fields[0].next; id; id = s->fields[id].next)
		if (dotted_starts_with(s->names.words[id].text, outer)) {
			choose_field(s, id);
			found = true;
		}
	return found;
}

/* Other keys of the recipe may name fields that data.fields does not list. */
static void choose_listed(struct survey *s)
{
	const struct table_params *params = s->layout->params;
	const struct opt_texts *lists[] = { &params->categorical, &params->text, &params->omit };

	for (size_t i = 0; i < params->fields.count; i++) {
		const char *name = params->fields.values[i];

		if (choose_within(s, name))
			continue;
		add_name(&s->out->names, name);
		buf_addf(s->notes,
			 "'%s': the first %zu records have no field '%s'; check its spelling in "
			 "data.fields\n",
			 s->layout->name, s->records, name);
	}
	for (size_t k = 0; k < ARRAY_SIZE(lists); k++)
		for (size_t i = 0; i < lists[k]->count; i++)
			if (!vocabulary_has(&s->out->names, lists[k]->values[i]))
				choose_within(s, lists[k]->values[i]);
	if (params->group && params->group[0])
		choose_within(s, params->group);
	if (params->label && params->label[0])
		choose_within(s, params->label);
}

/* True if the first records have the field, or the array that it may be an element of. */
static bool is_seen(const struct survey *s, const char *name)
{
	const char *dot = strrchr(name, '.');
	uint32_t id =
		dot ? vocabulary_find(&s->names, name, (size_t)(dot - name)) : VOCABULARY_NONE;

	return vocabulary_has(&s->names, name) || (id != VOCABULARY_NONE && !s->fields[id].value);
}

/* Adds the feature columns of a model or a training file. If the first records have none of them,
 * the file is unrelated, and the caller finds them lacking. */
static void add_features(struct survey *s, const struct vocabulary *features)
{
	const char *absent = NULL;
	size_t count = 0;

	for (size_t i = 0; i < features->count; i++)
		if (!is_seen(s, features->words[i].text) && count++ == 0)
			absent = features->words[i].text;
	for (size_t i = 0; count < features->count && i < features->count; i++)
		add_name(&s->out->names, features->words[i].text);
	if (count > 0 && count < features->count)
		buf_addf(s->notes,
			 "'%s': the first records lack %zu of the training fields, such as '%s'; "
			 "absent values count as missing\n",
			 s->layout->name, count, absent);
}

/* Includes all single values, for `predict --keep`. */
static void choose_for_model(struct survey *s)
{
	const struct schema_table *model = s->layout->model;
	SCOPED(vocabulary_release) struct vocabulary features = { 0 };

	for (uint32_t id = s->fields[0].next; id; id = s->fields[id].next) {
		const struct field *field = &s->fields[id];
		const char *name = s->names.words[id].text;

		if (field->value ||
		    (!field->array && !field->object && !json_columns_needs(s->layout, name)))
			add_name(&s->out->names, name);
	}
	for (size_t i = 0; i < model->feature_count; i++)
		if (column_has_name(model->features[i]))
			add_name(&features, model->features[i]->name);
	add_features(s, &features);
}

static bool has_within(const struct vocabulary *names, const char *outer)
{
	for (size_t i = 0; i < names->count; i++)
		if (dotted_starts_with(names->words[i].text, outer))
			return true;
	return false;
}

/* Any other field is then reported like one that first appears late in a file. */
static void choose_as_trained(struct survey *s, const struct schema_table *train)
{
	SCOPED(vocabulary_release) struct vocabulary features = { 0 };

	for (size_t i = 0; i < train->width; i++) {
		const struct column *column = &train->columns[i];

		if (column->kind != CELL_OMITTED && column->kind != CELL_LABEL)
			add_name(&features, column->name);
		else if (column->name && column->name[0] && is_seen(s, column->name))
			add_name(&s->out->names, column->name);
		if (column->kind == CELL_OMITTED && !column->groups && column->name)
			add_name(&s->out->ignored, column->name);
	}
	for (uint32_t id = 1; id < s->names.count; id++)
		if (s->fields[id].irregular && !has_within(&features, s->names.words[id].text))
			add_name(&s->out->ignored, s->names.words[id].text);
	add_features(s, &features);
}

/* True for a whole table in one object, as DataFrame.to_json() writes by default. */
static bool is_one_document(const struct survey *s)
{
	for (uint32_t id = 1; id < s->names.count; id++)
		if (!strchr(s->names.words[id].text, '.') && s->fields[id].value)
			return false;
	return s->records == 1 && s->names.count > 1;
}

static int choose_columns(struct survey *s, struct error *err)
{
	const struct table_layout *layout = s->layout;
	const struct schema_table *train = layout->params->train;

	if (layout->model)
		choose_for_model(s);
	else if (train && train->columns[0].name)
		choose_as_trained(s, train);
	else if (is_one_document(s))
		return error_file(
			err, layout->name,
			"is a single JSON object, not JSON Lines; convert it with "
			"pandas.read_json(FILE).to_json(OUT, orient='records', lines=True)");
	else if (layout->params->fields.count)
		choose_listed(s);
	else
		for (uint32_t id = s->fields[0].next; id; id = s->fields[id].next)
			choose_field(s, id);
	if (s->out->names.count == 0)
		return error_file(err, layout->name, "has no usable fields");
	return 0;
}

struct json_row {
	struct table_slice *slice;
	const struct json_columns *columns;
	char **cells;
	struct buf name; /* of the current field */
	bool reported;	 /* the row has a new field */
};

static bool json_table_matches(const char *text)
{
	return signature_of(text, strnlen(text, SIGNATURE_BYTES))->kind == FILE_JSON_LINES;
}

static int json_table_look(struct table_layout *layout, const char *text, size_t length,
			   struct buf *notes, struct error *err)
{
	struct json_columns *columns = xcalloc(1, sizeof(*columns));
	SCOPED_BUF struct buf unused = { 0 };
	struct survey s = { .layout = layout, .out = columns, .notes = notes ? notes : &unused };
	int status = survey_lines(&s, text, length, err) < 0 ? -1 : choose_columns(&s, err);

	vocabulary_release(&s.names);
	free(s.fields);
	buf_release(&s.name);
	layout->state = columns;
	if (status < 0)
		return -1;
	layout->width = columns->names.count;
	layout->names = xcalloc(layout->width, sizeof(*layout->names));
	for (size_t i = 0; i < layout->width; i++)
		layout->names[i] = xstrdup(columns->names.words[i].text);
	return 0;
}

static uint32_t current_column(const struct json_row *row)
{
	return vocabulary_find(&row->columns->names, row->name.data, row->name.length);
}

static void report_new(struct json_row *row)
{
	const struct table_layout *layout = row->slice->layout;

	if (row->reported || layout->model || !json_columns_selects(layout, row->name.data))
		return;
	row->reported = true;
	if (row->slice->events[TABLE_NEW_KEY].count == 0)
		row->slice->new_key = column_show(row->name.data, layout->width);
	table_slice_event(row->slice, TABLE_NEW_KEY);
}

static int set_cell(struct json_row *row, uint32_t column, const char *text, struct error *err)
{
	SCOPED_BUF struct buf composed = { 0 };

	if (row->cells[column][0])
		return error_set(err, "the field '%s' occurs twice", row->name.data);
	if (strpbrk(text, "\xcc\xcd")) { /* an accent that was escaped in the file */
		buf_add(&composed, text, strlen(text));
		spelling_compose(&composed);
		text = composed.data;
	}
	row->cells[column] = table_slice_store(row->slice, text, strlen(text));
	return 0;
}

/* Makes element `i` of the array with the name of `length` bytes the current field. */
static uint32_t element_column(struct json_row *row, size_t length, size_t i)
{
	row->name.length = length;
	buf_addf(&row->name, ".%zu", i);
	return current_column(row);
}

static int refuse_array(const struct json_row *row, size_t length, const char *problem,
			struct error *err)
{
	return error_set(err, "the array '%.*s' %s%s", (int)length, row->name.data, problem,
			 row->slice->layout->model ? "" : "; to ignore it, add it to data.omit");
}

static int take_array(struct json_row *row, const struct json *array, struct error *err)
{
	const struct table_layout *layout = row->slice->layout;
	size_t length = row->name.length, count = json_size(array);
	bool known = false;

	for (size_t i = 0; i < count; i++) {
		const struct json *element = json_at(array, i);
		uint32_t column = element_column(row, length, i);

		if (column == VOCABULARY_NONE) {
			if (known && json_columns_selects(layout, row->name.data) &&
			    !opt_texts_contain(&layout->params->omit, row->name.data))
				return refuse_array(row, length, "is longer than expected", err);
			continue;
		}
		known = true;
		if (json_unset(element))
			continue;
		if (!json_text(element))
			return refuse_array(row, length, "has an element that is not a number",
					    err);
		if (set_cell(row, column, json_text(element), err) < 0)
			return -1;
	}
	if (element_column(row, length, count) != VOCABULARY_NONE)
		return refuse_array(row, length, "is shorter than expected", err);
	row->name.data[length] = '\0';
	if (!known)
		report_new(row);
	return 0;
}

static int take_object(struct json_row *row, const struct json *object, struct error *err);

static int take_field(struct json_row *row, const struct json *object, const char *key,
		      struct error *err)
{
	const struct table_layout *layout = row->slice->layout;
	const char *text = json_line_cell(object, key);
	const struct json *value = text ? NULL : json_get(object, key);
	uint32_t column = current_column(row);

	if (json_unset(value) || vocabulary_find(&row->columns->ignored, row->name.data,
						 row->name.length) != VOCABULARY_NONE)
		return 0;
	if (text && column != VOCABULARY_NONE)
		return set_cell(row, column, text, err);
	if (layout->model && !json_columns_needs(layout, row->name.data))
		return 0;
	if (text && layout->model)
		return error_set(err, "the field '%s' must be an array or object", row->name.data);
	if (text) {
		report_new(row);
		return 0;
	}
	if (column != VOCABULARY_NONE)
		return error_set(err, "the field '%s' is an %s, but must be a single value%s",
				 row->name.data, json_list(value) ? "array" : "object",
				 layout->model ? "" : "; to ignore it, add it to data.omit");
	if (json_list(value))
		return take_array(row, value, err);
	buf_add(&row->name, ".", 1);
	return take_object(row, value, err);
}

static int take_object(struct json_row *row, const struct json *object, struct error *err)
{
	size_t prefix = row->name.length;

	for (const char *key = NULL; (key = json_next_key(object, key));) {
		row->name.length = prefix;
		buf_add(&row->name, key, strlen(key));
		if (take_field(row, object, key, err) < 0)
			return -1;
	}
	return 0;
}

static int json_table_split(struct table_slice *slice, char *line, size_t length, char **fields,
			    struct error *err)
{
	struct json_row row = { .slice = slice, .columns = slice->layout->state, .cells = fields };
	SCOPED_JSON struct json *record = json_line_parse(line, length, err);
	int status = record ? take_object(&row, record, err) : -1;

	buf_release(&row.name);
	return status;
}

static void json_table_release(void *state)
{
	struct json_columns *columns = state;

	vocabulary_release(&columns->names);
	vocabulary_release(&columns->ignored);
	free(columns);
}

const struct table_syntax json_table_syntax = { .matches = json_table_matches,
						.look = json_table_look,
						.split = json_table_split,
						.release = json_table_release };
