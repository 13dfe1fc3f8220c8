/* Reader of delimited text (RFC 4180), which splits records in place. */
#define _DEFAULT_SOURCE /* le64toh */
#include "runtime/data/table/syntax/record.h"

#include <endian.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"

static char quote_of(const struct record_reader *reader)
{
	return reader->single_quotes ? '\'' : '"';
}

static char *record_skip_blanks(const struct record_reader *reader, char *at)
{
	while (*at == ' ' || (*at == '\t' && reader->delimiter != '\t'))
		at++;
	return at;
}

static void trim(char *start, char *stop)
{
	while (stop > start && (stop[-1] == ' ' || stop[-1] == '\t'))
		stop--;
	*stop = '\0';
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

/* Sets the top bit of the lowest byte of `word` that equals `c`, and perhaps of higher ones. */
static uint64_t match_byte(uint64_t word, char c)
{
	const uint64_t ones = 0x0101010101010101;
	uint64_t differs = word ^ ones * (unsigned char)c;

	return (differs - ones) & ~differs & ones << 7;
}

/* Returns the first of the characters a, b and '\n', or `end`. Compares eight bytes at a time. */
static inline char *find_stop(char *at, const char *end, char a, char b)
{
	for (uint64_t word, found; end - at >= 8; at += 8) {
		memcpy(&word, at, sizeof(word));
		word = le64toh(word);
		found = match_byte(word, a) | match_byte(word, b) | match_byte(word, '\n');
		if (found)
			return at + __builtin_ctzll(found) / 8;
	}
	while (at < end && *at != a && *at != b && *at != '\n')
		at++;
	return at;
}

/* Returns the end of an unquoted field. */
static char *plain_field(const struct record_reader *reader, char *start)
{
	char delimiter = reader->delimiter;
	char *at = find_stop(start, reader->end, delimiter, delimiter == ' ' ? '\t' : delimiter);

	return at > start && at[-1] == '\r' && (*at == '\n' || at == reader->end) ? at - 1 : at;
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
	char *start = at, *to, quote = quote_of(reader);
	size_t first = reader->next_line + 1, delimiters = 0;

	at = to = find_stop(at, reader->end, quote, quote); /* nothing moves or counts before it */
	for (; at < reader->end; at++) {
		if (*at == quote && *++at != quote) {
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
	bool quoted = *at == quote_of(reader) && !reader->plain_quotes;
	int end;

	if (quoted) {
		*field = quoted_field(reader, at + 1, &stop, &text_stop);
		reader->unterminated = !*field;
		if (!*field)
			return error_set(err, "unterminated quote; if quotes are ordinary "
					      "characters in this file, set data.quote: no");
		if (!ends_field(reader, *stop) && line_end(reader, stop) < 0 &&
		    !(reader->delimiter == ' ' && stop[-1] != quote_of(reader)))
			return error_set(err,
					 "unexpected text after the closing quote; if quotes are "
					 "ordinary characters in this file, set data.quote: no");
	} else {
		*field = at;
		text_stop = stop = plain_field(reader, at);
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

/* Fast path: reads unquoted fields that need no trimming and that a delimiter follows. */
static void take_plain_fields(struct record_reader *reader)
{
	const char delimiter = reader->delimiter, quote = quote_of(reader), *end = reader->end;
	char *at = reader->next, **fields = reader->fields;
	size_t count = reader->count, room = reader->capacity - 1;

	while (count < room && (unsigned char)*at > quote) {
		char *stop = find_stop(at, end, delimiter, delimiter);

		if (stop == end || *stop != delimiter ||
		    (stop > at && (unsigned char)stop[-1] <= ' '))
			break;
		*stop = '\0';
		fields[count++] = at;
		at = stop + 1;
	}
	reader->next = at;
	reader->count = count;
}

const char *record_peek(struct record_reader *reader)
{
	while (reader->next < reader->end) {
		char *at = record_skip_blanks(reader, reader->next);
		int end = line_end(reader, at);

		if (end < 0 || reader->blank_lines)
			return reader->next;
		reader->next = at + end;
		reader->next_line += end > 0;
	}
	return NULL;
}

char *record_line(struct record_reader *reader, size_t *length)
{
	char *line = reader->next, *stop = memchr(line, '\n', (size_t)(reader->end - line));

	reader->line = ++reader->next_line;
	reader->next = stop ? stop + 1 : reader->end;
	stop = stop ? stop : reader->end;
	stop -= stop > line && stop[-1] == '\r';
	*stop = '\0';
	*length = (size_t)(stop - line);
	return line;
}

int record_next(struct record_reader *reader, struct error *err)
{
	int more = 1;

	if (!record_peek(reader))
		return 0;
	reader->line = reader->next_line + 1;
	if (reader->next[0] == '\xef' && reader->marks &&
	    strncmp(reader->next, "\xef\xbb\xbf", 3) == 0)
		reader->next += 3;
	for (reader->count = 0; more; reader->count++) {
		if (reader->count == RECORD_FIELDS)
			return error_set(err, "the row has more than %d columns", RECORD_FIELDS);
		if (reader->count == reader->capacity)
			record_reserve(reader, reader->capacity ? 2 * reader->capacity : 16);
		if (reader->delimiter != ' ')
			take_plain_fields(reader);
		if (take_field(reader, &reader->fields[reader->count], &more, err) < 0)
			return error_prefix(err, "column %zu", reader->count + 1);
	}
	reader->width = reader->count;
	return 1;
}

void record_reserve(struct record_reader *reader, size_t count)
{
	count = count < RECORD_FIELDS ? count : RECORD_FIELDS;
	if (count <= reader->capacity)
		return;
	reader->fields = xrealloc(reader->fields, count, sizeof(*reader->fields));
	reader->capacity = count;
}

struct record record_copy(const struct record *record)
{
	struct record copy = *record;

	copy.fields = xcalloc(copy.count, sizeof(*copy.fields));
	memcpy(copy.fields, record->fields, copy.count * sizeof(*copy.fields));
	return copy;
}

void records_free(struct record *copies, size_t count)
{
	for (size_t i = 0; i < count; i++)
		free(copies[i].fields);
	free(copies);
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

bool records_lack_column(const struct record *records, size_t count, size_t column)
{
	for (size_t i = 0; i < count; i++)
		if (column < records[i].count && records[i].fields[column][0])
			return false;
	return count > 0;
}
