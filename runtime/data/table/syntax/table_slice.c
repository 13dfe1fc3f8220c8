/* Consecutive whole records of a table. Threads can split different slices independently. */
#include "runtime/data/table/syntax/table_slice.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/data/table/syntax/boundary.h"
#include "runtime/data/table/syntax/header.h"
#include "runtime/data/table/syntax/table_layout.h"
#include "runtime/data/table/syntax/table_params.h"

enum { STORED_BLOCK = 1 << 16 };

void table_slice_release(struct table_slice *slice)
{
	for (size_t i = 0; i < slice->stored_count; i++)
		buf_release(&slice->stored[i]);
	free(slice->stored);
	buf_release(&slice->text);
	record_release(&slice->reader);
	*slice = (struct table_slice){ 0 };
}

void table_slice_fill(struct table_slice *slice, const struct table_layout *layout,
		      const char *text, size_t length, size_t lines)
{
	struct buf copy = slice->text;

	slice->text = (struct buf){ 0 };
	table_slice_release(slice);
	copy.length = 0;
	buf_add(&copy, text, length);
	slice->layout = layout;
	slice->text = copy;
	slice->reader =
		(struct record_reader){ .next = copy.data,
					.end = copy.data + length,
					.delimiter = layout->delimiter,
					.plain_quotes = !layout->params->quote,
					.single_quotes = layout->params->quote == QUOTE_SINGLE,
					.marks = layout->params->version >= 4,
					.blank_lines = layout->model && !layout->syntax &&
						       layout->width == 1,
					.next_line = lines,
					.width = layout->width };
	record_reserve(&slice->reader, layout->width);
}

char *table_slice_store(struct table_slice *slice, const char *text, size_t length)
{
	struct buf *block = slice->stored_count ? &slice->stored[slice->stored_count - 1] : NULL;

	if (!block || block->length + length + 2 > block->capacity) {
		slice->stored = xgrow(slice->stored, slice->stored_count, sizeof(*slice->stored));
		block = &slice->stored[slice->stored_count++];
		*block = (struct buf){ 0 };
		buf_reserve(block, length + STORED_BLOCK);
	}
	buf_add(block, text, length);
	return block->data + block->length++ - length;
}

static size_t slice_line(const struct table_slice *slice)
{
	return slice->unnumbered ? 0 : slice->reader.line;
}

void table_slice_event(struct table_slice *slice, enum table_event event)
{
	if (slice->events[event].count++ == 0)
		slice->events[event].line = slice_line(slice);
}

/* The NUL after the text serves as an empty field. */
static void pad_fields(struct record_reader *reader, size_t width)
{
	while (reader->count < width)
		reader->fields[reader->count++] = reader->end;
}

static int split_line(struct table_slice *slice, struct error *err)
{
	struct record_reader *reader = &slice->reader;
	size_t length;
	char *line = record_line(reader, &length);

	reader->count = 0;
	pad_fields(reader, slice->layout->width);
	slice->invalid = slice->layout->syntax->split(slice, line, length, reader->fields, err) < 0;
	return slice->invalid ? -1 : 1;
}

/* Returns 1, 0 if the line is a comment, or -1. */
static int split_delimited(struct table_slice *slice, struct error *err)
{
	struct record_reader *reader = &slice->reader;
	size_t length;

	if (boundary_is_comment(slice->layout, reader->next)) {
		record_line(reader, &length);
		table_slice_event(slice, TABLE_COMMENT);
		return 0;
	}
	reader->swallowed = 0;
	reader->width = slice->layout->width;
	return record_next(reader, err);
}

static bool is_empty_row(const struct table_slice *slice)
{
	const struct record_reader *reader = &slice->reader;

	for (size_t i = 0; i < reader->count; i++) {
		const char *field = reader->fields[i];

		if (isdigit((unsigned char)field[*field == '-']) || !numeral_missing(field))
			return false;
		if (slice->layout->model && field[0]) /* "none" may be a known word */
			return false;
	}
	return true;
}

static bool repeats_header(const struct table_layout *layout, const struct record *record)
{
	for (size_t i = 0; i < layout->above_count; i++)
		if (layout->above[i].fields[0][0] == record->fields[0][0] &&
		    header_same(&layout->above[i], record))
			return true;
	return false;
}

/* True if each of a[count] is among b[count]. */
static bool are_among(char *const *a, char *const *b, size_t count)
{
	for (size_t i = 0, k; i < count; i++) {
		for (k = 0; k < count && strcmp(a[i], b[k]) != 0;)
			k++;
		if (k == count)
			return false;
	}
	return true;
}

static bool reorders_header(const struct table_layout *layout, const struct record *record)
{
	const char *first = record->fields[0];

	return layout->above_count && record->count == layout->width &&
	       !isdigit((unsigned char)first[*first == '-']) &&
	       are_among(record->fields, layout->names, layout->width) &&
	       are_among(layout->names, record->fields, layout->width);
}

/* True for a database client's row count, such as "(600 rows)", or a remark in the last line. */
static bool is_footer(struct table_slice *slice, const struct record *record)
{
	const struct table_layout *layout = slice->layout;
	const char *text = record->fields[0] + (record->fields[0][0] == '(');
	size_t digits;

	if (record->count > 1 || layout->width < 2 || layout->params->version < 4)
		return false;
	digits = strspn(text, "0123456789");
	return (digits && strncmp(text + digits, " row", 4) == 0) ||
	       (slice->last && !layout->model && (layout->width > 2 || layout->numeric) &&
		header_has_words(record) && !record_peek(&slice->reader));
}

static bool has_single_quote(const struct record *record)
{
	for (size_t i = 0; i < record->count; i++)
		if (record->fields[i][0] == '\'')
			return true;
	return false;
}

/* Returns 1 for a data row, 0 for a row to skip, or -1. */
static int check_row(struct table_slice *slice, struct record *record, struct error *err)
{
	const struct table_layout *layout = slice->layout;
	bool empty = is_empty_row(slice);

	if (slice->reader.swallowed)
		table_slice_event(slice, TABLE_SWALLOWED);
	if (empty && layout->model) { /* skipping it would shift the later predictions */
		table_slice_event(slice, TABLE_EMPTY_INPUT);
		pad_fields(&slice->reader, layout->width);
		record->count = layout->width;
		return 1;
	}
	if (empty || repeats_header(layout, record)) {
		table_slice_event(slice, empty ? TABLE_EMPTY : TABLE_HEADER);
		return 0;
	}
	if (reorders_header(layout, record))
		return error_set(err, "the header is repeated with its columns in another order; "
				      "split the file at this line, and list the parts separately");
	if (is_footer(slice, record)) {
		table_slice_event(slice, TABLE_FOOTER);
		return 0;
	}
	if (record->count < layout->width && layout->params->version >= 4) {
		table_slice_event(slice, TABLE_SHORT);
		pad_fields(&slice->reader, layout->width);
		record->count = layout->width;
	}
	slice->invalid = record->count != layout->width;
	if (slice->invalid)
		return error_set(
			err, "found %zu %s, expected %zu%s", record->count,
			record->count == 1 ? "field" : "fields", layout->width,
			!slice->reader.single_quotes && has_single_quote(record)
				? "; if fields are in single quotes, set data.quote: single"
				: "");
	return 1;
}

int table_slice_next(struct table_slice *slice, struct record *record, struct error *err)
{
	struct record_reader *reader = &slice->reader;
	int got = 0;

	slice->invalid = false;
	while (got == 0 && record_peek(reader)) {
		got = slice->layout->syntax ? split_line(slice, err) : split_delimited(slice, err);
		*record = (struct record){ reader->fields, reader->count, slice_line(slice) };
		if (got > 0)
			got = check_row(slice, record, err);
	}
	slice->rows += got > 0;
	if (got >= 0)
		return got;
	if (!slice->invalid)
		reader->next = reader->end;
	return slice->unnumbered ? error_prefix(err, "%s", slice->layout->name)
				 : error_prefix_line(err, slice->layout->name, reader->line);
}

void table_slice_first(struct table_slice *slice, struct table_layout *layout)
{
	struct record record;
	struct error ignored; /* the caller finds it again when it reads these rows */
	int got;

	layout->first = xcalloc(TABLE_AHEAD, sizeof(*layout->first));
	layout->first_count = 0;
	while (layout->first_count < TABLE_AHEAD &&
	       (got = table_slice_next(slice, &record, &ignored)) != 0)
		if (got > 0)
			layout->first[layout->first_count++] = record_copy(&record);
}
