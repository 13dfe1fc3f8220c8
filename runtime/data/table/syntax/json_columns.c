/* Columns of JSON Lines: the fields of the first records, and those that a recipe or model names.
 */
#include "runtime/data/table/syntax/json_columns.h"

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
#include "runtime/data/text/json_line.h"

struct field {
	uint32_t next;		   /* in column order; 0: none */
	bool value, object, array; /* types seen, apart from null */
	bool irregular;		   /* the arrays are not numbers of one length */
	size_t length, line;	   /* of the first array */
};

/* The fields of the first records. Field 0 is the record itself, and the head of the list. */
struct survey {
	const struct table_layout *layout;
	struct vocabulary names;
	struct field *fields; /* [names.count] */
	struct buf name;      /* of the current field */
	size_t line, records;
	uint32_t last; /* previous field of the current record */
	struct json_columns *out;
	struct buf *notes;
};

bool json_columns_selects(const struct table_layout *layout, const char *name)
{
	const struct opt_texts *fields = &layout->params->fields;

	for (size_t i = 0; i < fields->count; i++)
		if (dotted_starts_with(name, fields->values[i]))
			return true;
	return fields->count == 0;
}

bool json_columns_needs(const struct table_layout *layout, const char *name)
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

static void survey_array(struct field *field, const struct json *array, size_t line)
{
	size_t length = json_size(array);

	if (!field->array) {
		field->length = length;
		field->line = line;
	}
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
			survey_array(field, value, s->line);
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
	struct error ignored;
	int got;

	vocabulary_add(&s->names, "\xff", 1); /* not UTF-8, so no key has this name */
	s->fields = xgrow(NULL, 0, sizeof(*s->fields));
	s->fields[0] = (struct field){ 0 };
	while ((got = json_lines_next(&lines, &record, &ignored)) != 0) {
		if (got < 0 && !s->layout->model) {
			*err = ignored;
			return error_prefix_line(err, s->layout->name, lines.line);
		}
		s->line = lines.line;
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

int json_columns_find(struct json_columns *out, const struct table_layout *layout, const char *text,
		      size_t length, struct buf *notes, struct error *err)
{
	SCOPED_BUF struct buf unused = { 0 };
	struct survey s = { .layout = layout, .out = out, .notes = notes ? notes : &unused };
	int status = survey_lines(&s, text, length, err) < 0 ? -1 : choose_columns(&s, err);

	vocabulary_release(&s.names);
	free(s.fields);
	buf_release(&s.name);
	return status;
}

void json_columns_release(struct json_columns *columns)
{
	vocabulary_release(&columns->names);
	vocabulary_release(&columns->ignored);
}
