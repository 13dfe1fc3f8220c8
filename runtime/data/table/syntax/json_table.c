/* Splits lines of JSON into the cells of a table. Absent and null fields stay empty. */
#include "runtime/data/table/syntax/json_table.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/table/syntax/json_columns.h"
#include "runtime/data/table/syntax/table_params.h"
#include "runtime/data/table/syntax/table_slice.h"
#include "runtime/data/text/json_line.h"
#include "runtime/data/text/signature.h"
#include "runtime/data/text/spelling.h"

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

	layout->state = columns;
	if (json_columns_find(columns, layout, text, length, notes, err) < 0)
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

static void json_table_release(void *columns)
{
	if (columns)
		json_columns_release(columns);
	free(columns);
}

const struct table_syntax json_table_syntax = { .matches = json_table_matches,
						.look = json_table_look,
						.split = json_table_split,
						.release = json_table_release };
