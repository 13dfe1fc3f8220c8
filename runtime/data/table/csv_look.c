/* Finds the form of a new table for a trained model from its first lines. */
#include "runtime/data/table/csv_look.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/data/table/dialect.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/header.h"
#include "runtime/data/table/record.h"
#include "runtime/data/table/schema_table.h"

enum { AHEAD = 100, LOOKED = 1 << 20, TITLES = 10 };

/* No text has it: for tables of one column, whose texts may have any delimiter. */
#define NO_DELIMITER '\x1f'

/* The first records, and where each ends. */
struct ahead {
	struct buf text; /* a copy, as reading changes it */
	struct record records[AHEAD];
	size_t ends[AHEAD], lines[AHEAD], count;
};

static void ahead_release(struct ahead *ahead)
{
	for (size_t i = 0; i < ahead->count; i++)
		free(ahead->records[i].fields);
	buf_release(&ahead->text);
	*ahead = (struct ahead){ 0 };
}

/* An error is left to whoever reads the samples. */
static void ahead_read(struct ahead *ahead, const struct buf *text, size_t start, size_t lines,
		       char delimiter, bool plain)
{
	struct record_reader reader = { .delimiter = delimiter,
					.plain_quotes = plain,
					.next_line = lines };
	size_t length = text->length - start;
	struct error ignored;

	buf_add(&ahead->text, text->data + start, length < LOOKED ? length : LOOKED);
	reader.next = ahead->text.data;
	reader.end = ahead->text.data + ahead->text.length;
	while (ahead->count < AHEAD && record_next(&reader, &ignored) > 0) {
		struct record *record = &ahead->records[ahead->count];

		*record = (struct record){ .count = reader.count, .line = reader.line };
		record->fields = xcalloc(record->count, sizeof(*record->fields));
		memcpy(record->fields, reader.fields, record->count * sizeof(*record->fields));
		ahead->lines[ahead->count] = reader.next_line;
		ahead->ends[ahead->count++] = start + (size_t)(reader.next - ahead->text.data);
	}
	record_release(&reader);
}

/* The line that names the model's columns, perhaps below titles; `ahead->count`: there is none. */
static size_t find_names(const struct ahead *ahead, const struct schema_table *table)
{
	size_t most = table->count == 2 ? 1 : TITLES; /* a single name may be a sample's word */

	for (size_t at = 0; at < ahead->count && at < most; at++)
		if (schema_table_fits(table, &ahead->records[at]))
			return at;
	return ahead->count;
}

/* True if the first line has the character. */
static bool begins_with(const struct buf *text, size_t start, char c)
{
	const char *line = text->data + start;

	return c && memchr(line, c, strcspn(line, "\n"));
}

/* The first delimiter that gives the model its columns is right. */
static char choose_delimiter(const struct buf *text, size_t start, char told,
			     const struct schema_table *table, const struct frame_params *params)
{
	bool plain = !params->quote;
	char given = params->delimiter ? dialect_delimiters[params->delimiter - 1] : '\0';
	char found = dialect_delimiter(text->data + start, text->data + text->length, plain);
	const char tried[] = { told, given, found, ',', ';', '\t', '|', ' ' };

	for (size_t i = 0; i < sizeof(tried); i++) {
		struct ahead ahead = { 0 };
		bool fits;

		if (!tried[i])
			continue;
		ahead_read(&ahead, text, start, 0, tried[i], plain);
		fits = find_names(&ahead, table) < ahead.count;
		ahead_release(&ahead);
		if (fits)
			return tried[i];
	}
	return told ? told : begins_with(text, start, given) ? given : found ? found : ',';
}

/* True for texts alone, which may have any delimiter within: not every record has a label, too. */
static bool is_single(const struct ahead *ahead, const struct schema_table *table)
{
	if (table->count != 2 || find_names(ahead, table) < ahead->count)
		return false;
	for (size_t i = ahead->count > 1; i < ahead->count; i++) { /* the first may have names */
		const struct record *record = &ahead->records[i];
		size_t label = table->columns[1].place;

		if (record->count != table->width || label >= record->count ||
		    !schema_table_has_label(table, record->fields[label]))
			return true;
	}
	return false;
}

/* A word above texts is probably the name of their column. */
static bool is_title_of_texts(const struct ahead *ahead)
{
	size_t blanks = 0;

	for (size_t i = 1; i < ahead->count; i++)
		blanks += strchr(ahead->records[i].fields[0], ' ') != NULL;
	return blanks > 0 && !strchr(ahead->records[0].fields[0], ' ');
}

/* A line of units may be "-" in all columns. */
static bool is_missing(const struct record *record)
{
	for (size_t i = 0; i < record->count; i++)
		if (!numeral_missing(record->fields[i]))
			return false;
	return true;
}

static struct header choose_header(const struct ahead *ahead, const struct schema_table *table,
				   const struct frame_params *params)
{
	const struct record *records = ahead->records;
	size_t names = find_names(ahead, table);
	struct header header = { .width = records[0].count };

	if (names < ahead->count) {
		const char *const *named = (const char *const *)records[names].fields;

		header = header_find(records + names, ahead->count - names, named,
				     records[names].count);
		header.samples = names + (header.samples ? header.samples : 1);
		header.names = names;
		while (header.samples + 1 < ahead->count && is_missing(&records[header.samples]))
			header.samples++;
	} else if (params->header == HEADER_YES) {
		header.samples = 1;
	} else if (header.width == 1) {
		header.samples = params->header == HEADER_AUTO && table->columns[0].name &&
				 is_title_of_texts(ahead);
	} else if (params->header == HEADER_AUTO) {
		header = header_find(records, ahead->count, NULL, 0);
	}
	return header;
}

/* R writes no name above the first column, that of the names of rows; an empty last column may have
 * none, either. */
static int name_columns(struct csv_form *out, const struct ahead *ahead,
			const struct header *header, const char *name, struct error *err)
{
	const struct record *names = &ahead->records[header->names];
	const struct record *sample = &ahead->records[header->samples];
	size_t lacks = names->count + 1 == header->width, shift = lacks;

	out->width = header->width;
	out->columns = xcalloc(out->width, sizeof(*out->columns));
	if (header->names == header->samples)
		return 0;
	if (names->count + lacks != out->width)
		return error_set(err,
				 "%s:%zu: the header has %zu names, but the rows have %zu columns",
				 name, names->line, names->count, out->width);
	if (header->samples < ahead->count && sample->count == out->width &&
	    !sample->fields[out->width - 1][0])
		shift = 0;
	out->names = xcalloc(out->width, sizeof(*out->names));
	for (size_t i = 0; i < out->width; i++) {
		bool there = i >= shift && i - shift < names->count;

		out->names[i] = xstrdup(there ? names->fields[i - shift] : "");
		out->columns[i].name = out->names[i];
	}
	return 0;
}

int csv_look(struct csv_form *out, const struct buf *text, const struct schema_table *table,
	     const struct frame_params *params, const char *name, struct error *err)
{
	struct ahead ahead = { 0 };
	const char *next = text->data;
	struct header header;
	char told = '\0';
	int status;

	*out = (struct csv_form){ 0 };
	dialect_told(text->data, &next, &told);
	out->start = (size_t)(next - text->data);
	out->delimiter = choose_delimiter(text, out->start, told, table, params);
	ahead_read(&ahead, text, out->start, out->start > 0, out->delimiter, !params->quote);
	if (is_single(&ahead, table)) {
		ahead_release(&ahead);
		out->delimiter = NO_DELIMITER;
		ahead_read(&ahead, text, out->start, out->start > 0, out->delimiter,
			   !params->quote);
	}
	if (ahead.count == 0) {
		ahead_release(&ahead);
		return error_set(err, "'%s' is empty", name);
	}
	header = choose_header(&ahead, table, params);
	if (header.samples > 0) {
		out->start = ahead.ends[header.samples - 1];
		out->lines = ahead.lines[header.samples - 1];
	}
	if (header.width == 1)
		out->delimiter = NO_DELIMITER;
	status = name_columns(out, &ahead, &header, name, err);
	if (status == 0)
		status = schema_table_match(table, name, out->columns, out->width, &out->labelled,
					    err);
	ahead_release(&ahead);
	return status;
}

enum decimal csv_look_decimal(const struct csv_form *form, const struct buf *text, bool plain)
{
	struct ahead ahead = { 0 };
	size_t times[3] = { 0 };

	ahead_read(&ahead, text, 0, 0, form->delimiter, plain);
	for (size_t i = 0; i < ahead.count; i++)
		for (size_t c = 0; c < form->width && c < ahead.records[i].count; c++)
			if (form->columns[c].kind == CELL_NUMBER)
				times[numeral_decimal(ahead.records[i].fields[c])]++;
	ahead_release(&ahead);
	if (times[DECIMAL_POINT] && times[DECIMAL_COMMA])
		return DECIMAL_AUTO;
	return times[DECIMAL_COMMA]   ? DECIMAL_COMMA
	       : times[DECIMAL_POINT] ? DECIMAL_POINT
				      : DECIMAL_AUTO;
}

void csv_form_release(struct csv_form *form)
{
	for (size_t i = 0; form->names && i < form->width; i++)
		free(form->names[i]);
	free(form->names);
	free(form->columns);
	*form = (struct csv_form){ 0 };
}
