/* Streams the records of a file as JSON objects. */
#include "runtime/data/conversation/source.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/stream/input.h"
#include "lib/system/cache_file.h"
#include "runtime/data/table/syntax/table_params.h"
#include "runtime/data/table/syntax/table_reader.h"
#include "runtime/data/text/arrow_file.h"
#include "runtime/data/text/json_line.h"

#define BLANKS " \t\r\n"

/* Replaces the text that has been used with more. Returns 1, 0 at the end, or -1. */
static int read_more(struct source *source, struct error *err)
{
	if (source->converted)
		return 0;
	buf_consume(&source->text, source->at);
	source->at = 0;
	if (source->text.length > JSON_LINE_BYTES)
		return error_set(err, "%s: record %zu is longer than the limit of %d MiB",
				 source->path, source->place + 1, JSON_LINE_BYTES >> 20);
	return text_stream_read(&source->stream, &source->text, err);
}

/* Extends the error about an invalid line. Examines only the text read so far. */
static void count_invalid(struct json_lines rest, struct error *err)
{
	struct json *record;
	size_t more = 0;

	for (int status; (status = json_lines_next(&rest, &record, IGNORE_ERROR));
	     json_free(record))
		more += status < 0;
	if (more)
		error_append(err, " (and at least %zu more invalid line%s)", more,
			     more == 1 ? "" : "s");
}

static int next_line(struct source *source, struct error *err)
{
	const struct cache_file *file = source->converted;
	int status;

	do {
		const char *text = file ? (const char *)file->bytes : buf_text(&source->text);
		const char *start = text + source->at, *line, *end;
		struct json_lines lines = { start,
					    text + (file ? file->length : source->text.length),
					    source->place };

		status = json_lines_next(&lines, &source->record, err);
		source->place = lines.line;
		source->at = (size_t)(lines.next - text);
		if (status < 0) {
			count_invalid(lines, err);
			return source_locate(source, err);
		}
		if (status == 0)
			continue;
		for (line = end = lines.next - (lines.next[-1] == '\n');
		     line > start && line[-1] != '\n';)
			line--;
		buf_add(&source->json, line, (size_t)(end - line));
		return 1;
	} while ((status = read_more(source, err)) > 0);
	return status;
}

/* Returns the length of the object at the start of the text, or 0 if it does not end there. */
static size_t object_length(const char *text)
{
	bool quoted = false;
	size_t depth = 0;

	for (const char *at = text; *at; at++) {
		if (quoted && *at == '\\' && at[1])
			at++;
		else if (*at == '"')
			quoted = !quoted;
		else if (!quoted && *at == '{')
			depth++;
		else if (!quoted && *at == '}' && --depth == 0)
			return (size_t)(at + 1 - text);
	}
	return 0;
}

/* Reads the next element of an array, or the next of several indented objects. */
static int next_object(struct source *source, struct error *err)
{
	size_t length;
	const char *start;
	int status = 1;

	do {
		for (start = buf_text(&source->text) + source->at;
		     *start && strchr(BLANKS ",[]", *start); start++, source->at++)
			source->in_array = *start == '[' || (source->in_array && *start != ']');
		length = *start == '{' ? object_length(start) : strcspn(start, "\n");
	} while (length == 0 && (status = read_more(source, err)) > 0);
	if (status < 0 || (length == 0 && !source->text.length && !source->in_array))
		return status;
	if (length == 0)
		return error_file(err, source->path,
				  "is incomplete, or has invalid JSON in record %zu",
				  source->place + 1);
	source->place++;
	source->at += length;
	buf_add(&source->json, start, length);
	for (char *at = source->json.data; (at = strpbrk(at, "\r\n"));)
		*at = ' ';
	source->record = json_line_parse(start, length, err);
	return source->record ? 1 : source_locate(source, err);
}

static int next_row(struct source *source, struct error *err)
{
	const struct table_layout *layout = table_reader_layout(source->table);
	struct record row;
	int status = table_reader_record(source->table, &row, err);

	if (status == 0)
		table_reader_notes(source->table, &source->notes);
	if (status <= 0)
		return status;
	source->place = row.line;
	source->record = json_object_new();
	for (size_t i = 0; i < layout->width; i++) {
		SCOPED_FREE char *name = layout->names[i][0] ? xstrdup(layout->names[i])
							     : xasprintf("column %zu", i + 1);

		if (json_get(source->record, name))
			return error_file(err, source->path, "has two columns named '%s'", name);
		json_add_text(source->record, name, row.fields[i]);
	}
	json_print(source->record, 0, &source->json);
	return 1;
}

static size_t count_names(const struct table_layout *layout)
{
	size_t count = 0;

	for (size_t i = 0; layout->names && i < layout->width; i++)
		count += layout->names[i][0] != '\0';
	return count;
}

/* A header is hard to detect among texts, so it is the first line unless that is a title. */
static int open_table(struct source *source, struct error *err)
{
	static const struct table_params params[] = {
		{ .header = HEADER_YES, .quote = true, .of_chats = true, .version = TABLE_VERSION },
		{ .header = HEADER_AUTO,
		  .quote = true,
		  .of_chats = true,
		  .version = TABLE_VERSION },
	};

	for (size_t i = 0; i < ARRAY_SIZE(params); i++) {
		table_reader_close(source->table);
		buf_release(&source->notes);
		if (table_reader_open(&source->table, source->path, &params[i], NULL,
				      &source->notes, err) < 0)
			return -1;
		if (count_names(table_reader_layout(source->table)) > 1)
			return 0;
	}
	return error_file(err, source->path,
			  "is neither JSON nor a table with a header and two or more columns");
}

int source_open(struct source *source, const char *path, struct error *err)
{
	const char *start;

	*source = (struct source){ .path = path, .numbered = true };
	if (arrow_file_is(path))
		return arrow_file_open(&source->converted, path, ARROW_RECORDS, err);
	if (text_stream_open(&source->stream, path, err) < 0)
		return -1;
	source->stream.markup = true;
	if (read_more(source, err) < 0)
		return -1;
	start = buf_text(&source->text) + strspn(buf_text(&source->text), BLANKS);
	source->numbered = *start == '[' || (*start == '{' && strchr("\r\n", start[1]));
	if (!*start || strchr("[{", *start) || strstr(path_base(path), ".json"))
		return 0;
	return open_table(source, err);
}

int source_next(struct source *source, struct error *err)
{
	json_free(source->record);
	source->record = NULL;
	source->json.length = 0;
	if (source->table)
		return next_row(source, err);
	return source->numbered && !source->converted ? next_object(source, err)
						      : next_line(source, err);
}

int source_locate(const struct source *source, struct error *err)
{
	error_set_file(err, source->path);
	return error_prefix(err, "%s:%s%zu", source->path, source->numbered ? " record " : "",
			    source->place);
}

uint64_t source_done(struct source *source)
{
	double done = 0, total;

	if (source->table)
		done = table_reader_progress(source->table).done;
	else if (!source->converted)
		input_progress(source->stream.input, &done, &total);
	return (uint64_t)done;
}

void source_release(struct source *source)
{
	json_free(source->record);
	buf_release(&source->json);
	buf_release(&source->notes);
	buf_release(&source->text);
	table_reader_close(source->table);
	cache_file_close(source->converted);
	text_stream_release(&source->stream);
	*source = (struct source){ 0 };
}
