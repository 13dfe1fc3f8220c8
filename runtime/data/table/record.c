/* Reader of delimited text (RFC 4180), which splits records in place. */
#include "runtime/data/table/record.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"

static char *record_skip_blanks(const struct record_reader *reader, char *at)
{
	while (*at == ' ' || (*at == '\t' && reader->delimiter != '\t'))
		at++;
	return at;
}

static char *trim(char *start, char *stop)
{
	while (stop > start && (stop[-1] == ' ' || stop[-1] == '\t'))
		stop--;
	*stop = '\0';
	return start;
}

/* Length of the line end at `at`: "\n", "\r\n" or the end of the text; -1: none. */
static int line_end(const struct record_reader *reader, const char *at)
{
	if (at >= reader->end)
		return 0;
	if (*at == '\n' || (*at == '\r' && at + 1 == reader->end))
		return 1;
	return at[0] == '\r' && at[1] == '\n' ? 2 : -1;
}

static bool ends_field(const struct record_reader *reader, char c)
{
	return c == reader->delimiter || (c == '\t' && reader->delimiter == ' ');
}

static char *plain_field(const struct record_reader *reader, char *at, char **stop)
{
	char *start = at;

	while (!ends_field(reader, *at) && line_end(reader, at) < 0)
		at++;
	*stop = at;
	return start;
}

/* True if a line has as many delimiters as a record; in the first record, as many as its fields so
 * far. */
static bool is_record(const struct record_reader *reader, size_t delimiters)
{
	return reader->width ? delimiters + 1 == reader->width
			     : delimiters > 0 && delimiters >= reader->count;
}

/* `at` is after the opening quote. "" is an escaped quote. NULL if the closing quote is missing. */
static char *quoted_field(struct record_reader *reader, char *at, char **stop, char **text_stop)
{
	char *start = at, *to = at;
	size_t first = reader->next_line + 1, delimiters = 0;

	for (; at < reader->end; at++) {
		if (*at == '"' && *++at != '"') {
			*text_stop = to;
			*stop = record_skip_blanks(reader, at);
			return start;
		}
		delimiters += *at == reader->delimiter;
		if (*at == '\n') {
			if (reader->next_line++ >= first && is_record(reader, delimiters) &&
			    !reader->swallowed)
				reader->swallowed = first;
			delimiters = 0;
		}
		*to++ = *at;
	}
	return NULL;
}

/* Reads one field; *more: whether another follows in this record. */
static int take_field(struct record_reader *reader, char **field, int *more, struct error *err)
{
	char *at = record_skip_blanks(reader, reader->next), *stop, *text_stop;
	bool quoted = *at == '"' && !reader->plain_quotes;
	int end;

	if (quoted) {
		*field = quoted_field(reader, at + 1, &stop, &text_stop);
		if (!*field)
			return error_set(err, "unterminated quote; if quotes are ordinary "
					      "characters in this file, set data.quote: no");
		if (!ends_field(reader, *stop) && line_end(reader, stop) < 0 &&
		    !(reader->delimiter == ' ' && stop[-1] != '"'))
			return error_set(err,
					 "unexpected text after the closing quote; if quotes are "
					 "ordinary characters in this file, set data.quote: no");
	} else {
		*field = plain_field(reader, at, &stop);
		text_stop = stop;
	}
	if (reader->delimiter == ' ')
		stop = record_skip_blanks(reader, stop);
	end = line_end(reader, stop);
	*more = end < 0;
	reader->next = stop + (end < 0 ? reader->delimiter != ' ' : end);
	reader->next_line += end > 0;
	if (quoted)
		*text_stop = '\0';
	else
		trim(*field, text_stop);
	return 0;
}

static void skip_blank_lines(struct record_reader *reader)
{
	for (;;) {
		char *at = record_skip_blanks(reader, reader->next);
		int end = line_end(reader, at);

		if (end < 0)
			return;
		reader->next = at + end;
		if (end == 0)
			return;
		reader->next_line++;
	}
}

int record_next(struct record_reader *reader, struct error *err)
{
	int more = 1;

	skip_blank_lines(reader);
	if (reader->next >= reader->end)
		return 0;
	reader->line = reader->next_line + 1;
	for (reader->count = 0; more; reader->count++) {
		if (reader->count == reader->capacity) {
			reader->capacity = reader->capacity ? 2 * reader->capacity : 16;
			reader->fields = xrealloc(reader->fields, reader->capacity, sizeof(char *));
		}
		if (take_field(reader, &reader->fields[reader->count], &more, err) < 0)
			return error_prefix(err, "column %zu", reader->count + 1);
	}
	reader->width = reader->count;
	return 1;
}

void record_release(struct record_reader *reader)
{
	free(reader->fields);
	reader->fields = NULL;
	reader->count = reader->capacity = 0;
}

bool record_is_empty(const struct record_reader *reader)
{
	for (size_t i = 0; i < reader->count; i++)
		if (reader->fields[i][0])
			return false;
	return reader->count > 1;
}
