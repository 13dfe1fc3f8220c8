/* The first records of delimited text, from which its layout is detected. */
#include "runtime/data/table/syntax/ahead.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/schema/schema_match.h"
#include "runtime/data/schema/schema_table.h"
#include "runtime/data/table/syntax/dialect.h"
#include "runtime/data/table/syntax/table_params.h"

enum { TITLES = 10 };

/* For a single column of texts, which may contain any usual delimiter. */
#define NO_DELIMITER '\x1f'

void ahead_release(struct ahead *ahead)
{
	for (size_t i = 0; i < ahead->count; i++)
		free(ahead->records[i].fields);
	buf_release(&ahead->text);
	*ahead = (struct ahead){ 0 };
}

static bool is_missing(const struct record *record)
{
	for (size_t i = 0; i < record->count; i++)
		if (!numeral_missing(record->fields[i]))
			return false;
	return true;
}

static void ahead_split(struct ahead *ahead, const struct table_layout *layout,
			const struct buf *text, char delimiter)
{
	struct record_reader reader = { .delimiter = delimiter,
					.plain_quotes = !layout->params->quote,
					.single_quotes = layout->params->quote == QUOTE_SINGLE,
					.marks = layout->params->version >= 4 };
	int got = 0;

	ahead_release(ahead);
	ahead->delimiter = delimiter;
	buf_add(&ahead->text, text->data, text->length);
	reader.next = ahead->text.data;
	reader.end = ahead->text.data + ahead->text.length;
	while (ahead->count < TABLE_AHEAD && (got = record_next(&reader, &ahead->err)) > 0) {
		struct record record = { reader.fields, reader.count, reader.line };

		if (layout->model ? record_is_empty(&reader) : is_missing(&record))
			continue;
		ahead->records[ahead->count] = record_copy(&record);
		ahead->ends[ahead->count++] = (size_t)(reader.next - ahead->text.data);
	}
	ahead->failed = got < 0;
	ahead->unterminated = reader.unterminated;
	if (ahead->failed)
		error_prefix_line(&ahead->err, layout->name, reader.line);
	record_release(&reader);
}

static char found_delimiter(const struct table_params *params, const struct buf *text)
{
	return dialect_delimiter(text->data, text->data + text->length,
				 params->quote != QUOTE_DOUBLE);
}

/* Returns the column names that the recipe uses. The caller frees the array. */
static const char **recipe_names(const struct table_params *params, size_t *count)
{
	const struct opt_texts *lists[] = { &params->categorical, &params->text, &params->omit };
	const char **named = NULL;

	*count = 0;
	for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
		for (size_t k = 0; k < lists[i]->count; k++)
			ARRAY_APPEND(named, *count, lists[i]->values[k]);
	if (params->label)
		ARRAY_APPEND(named, *count, params->label);
	return named;
}

bool ahead_is_wanted(const struct table_layout *layout, const char *name)
{
	const struct schema_table *model = layout->model;
	size_t count;
	SCOPED_FREE const char **named = recipe_names(layout->params, &count);
	bool wanted = false;

	for (size_t i = 0; i < count; i++)
		wanted = wanted || strcmp(named[i], name) == 0;
	for (size_t i = 0; model && i < model->width + model->unplaced; i++) {
		const struct column *column = &model->columns[i];

		if (column->kind != CELL_OMITTED && column->name)
			wanted = wanted || strcmp(column->name, name) == 0;
	}
	return wanted;
}

/* Finds the header among the records from `first` on. */
static struct header guess_header(const struct ahead *ahead, const struct table_params *params,
				  size_t first, const char *const *named, size_t count)
{
	struct header_hints hints = { .named = named,
				      .count = count,
				      .version = params->version,
				      .spaces = ahead->delimiter == ' ' };

	return header_find(ahead->records + first, ahead->count - first, &hints);
}

/* The first record is the header. It may lack the name of the first or last column. */
static struct header first_as_header(const struct ahead *ahead)
{
	size_t names = ahead->records[0].count;
	size_t width = header_width(ahead->records + 1, ahead->count - 1);

	return (struct header){ .width = width == names + 1 ? width : names, .samples = 1 };
}

static struct header recipe_header(const struct ahead *ahead, const struct table_params *params)
{
	struct header header = { .width = ahead->records[0].count };
	SCOPED_FREE const char **named = NULL;
	size_t count;

	if (params->version == 1 || params->header == HEADER_NO) {
		header.samples =
			params->header == HEADER_YES ||
			(params->header == HEADER_AUTO && !header_has_numbers(ahead->records));
		return header;
	}
	if (params->header == HEADER_YES)
		return first_as_header(ahead);
	named = recipe_names(params, &count);
	return guess_header(ahead, params, 0, named, count);
}

/* Returns the record that names the model's columns, perhaps below titles, or ahead->count. */
static size_t find_names(const struct ahead *ahead, const struct schema_table *model)
{
	/* A single name may be a sample's word. */
	size_t most = model->feature_count == 1 ? 1 : TITLES;

	for (size_t at = 0; at < ahead->count && at < most; at++)
		if (schema_match_header(model, ahead->records[at].fields, ahead->records[at].count))
			return at;
	return ahead->count;
}

/* True for a single column of texts, which may contain delimiters: not every record has a label. */
static bool is_single(const struct ahead *ahead, const struct schema_table *model)
{
	size_t label = (size_t)(model->label - model->columns);

	for (size_t i = ahead->count > 1; model->feature_count == 1 && i < ahead->count; i++) {
		const struct record *record = &ahead->records[i]; /* the first may be a header */

		if (record->count != model->width || label >= record->count)
			return true;
		/* A field without digits, such as a missing label, is not a part of a number. */
		if (model->features[0]->kind == CELL_NUMBER &&
		    !strpbrk(record->fields[label], "0123456789"))
			continue;
		if (!schema_table_has_label(model, record->fields[label]))
			return true;
	}
	return false;
}

/* Uses the first delimiter that yields the model's columns. */
static void split_for_model(struct ahead *ahead, const struct table_layout *layout,
			    const struct buf *text, char declared)
{
	char given = table_layout_given_delimiter(layout->params),
	     found = found_delimiter(layout->params, text);
	const char tried[] = { declared, given, found, ',', ';', '\t', '|', ' ' };
	const char *line = text->data + strspn(text->data, " \r\n");

	for (size_t i = 0; i < sizeof(tried); i++) {
		if (!tried[i])
			continue;
		ahead_split(ahead, layout, text, tried[i]);
		if (find_names(ahead, layout->model) < ahead->count)
			return;
	}
	if (!memchr(line, given, strcspn(line, "\n")))
		given = '\0';
	ahead_split(ahead, layout, text, declared ? declared : given ? given : found ? found : ',');
	if (is_single(ahead, layout->model))
		ahead_split(ahead, layout, text, NO_DELIMITER);
}

/* A single word above texts is probably the name of their column. */
static bool is_title_of_texts(const struct ahead *ahead)
{
	size_t blanks = 0;

	for (size_t i = 1; i < ahead->count; i++)
		blanks += strchr(ahead->records[i].fields[0], ' ') != NULL;
	return blanks > 0 && !strchr(ahead->records[0].fields[0], ' ');
}

/* A line of units may be "-" in all columns. */
static bool is_dashes(const struct record *record)
{
	for (size_t i = 0; i < record->count; i++)
		if (record->fields[i][strspn(record->fields[i], "-")])
			return false;
	return record->count > 1;
}

static struct header model_header(const struct ahead *ahead, const struct table_layout *layout)
{
	const struct table_params *params = layout->params;
	const struct record *records = ahead->records;
	size_t names = find_names(ahead, layout->model);
	struct header header = { .width = records[0].count };

	if (names < ahead->count) {
		header = guess_header(ahead, params, names,
				      (const char *const *)records[names].fields,
				      records[names].count);
		/* Rows with one text and otherwise empty cells look like titles. */
		if (header.names > 0 && layout->model->feature_count == 1)
			header.samples = 1;
		header.samples = names + (header.samples ? header.samples : 1);
		header.names = names;
		header.doubt = NULL;
		while (header.samples + 1 < ahead->count && is_dashes(&records[header.samples]))
			header.samples++;
	} else if (params->header == HEADER_YES) {
		header = first_as_header(ahead);
	} else if (header.width == 1) {
		header.samples =
			params->header == HEADER_AUTO && layout->model->feature_count > 0 &&
			column_has_name(layout->model->features[0]) && is_title_of_texts(ahead);
	} else if (params->header == HEADER_AUTO) {
		header = guess_header(ahead, params, 0, NULL, 0);
	}
	return header;
}

/* As for inference inputs, a file after the first need not have the recipe's delimiter. */
static void split_other_file(struct ahead *ahead, const struct table_layout *layout,
			     const struct buf *text, char declared)
{
	char found = declared ? declared : found_delimiter(layout->params, text);
	char given = ahead->delimiter;
	bool single = header_width(ahead->records, ahead->count) < 2;

	if (!found || found == given || (!single && ahead->records[0].count > 1))
		return;
	ahead_split(ahead, layout, text, found);
	if (!single && ahead->records[0].count != header_width(ahead->records, ahead->count))
		ahead_split(ahead, layout, text, given); /* the first line is a title */
}

void ahead_read(struct ahead *ahead, const struct table_layout *layout, const struct buf *text,
		char declared)
{
	char delimiter = table_layout_given_delimiter(layout->params);

	if (layout->model) {
		split_for_model(ahead, layout, text, declared);
	} else {
		delimiter = delimiter ? delimiter : declared;
		delimiter = delimiter ? delimiter : found_delimiter(layout->params, text);
		ahead_split(ahead, layout, text, delimiter ? delimiter : ',');
		if (layout->params->train && layout->params->version >= 4)
			split_other_file(ahead, layout, text, declared);
	}
	if (ahead->count == 0)
		return;
	ahead->header =
		layout->model ? model_header(ahead, layout) : recipe_header(ahead, layout->params);
	if (layout->model && ahead->header.width == 1)
		ahead->delimiter = NO_DELIMITER;
}
