/*
 * Records of JSON Lines. Jansson rounds numbers and rejects some of what Python writes, so these
 * tokens are rewritten before it parses a line.
 */
#include "runtime/data/text/json_line.h"

#include <ctype.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"

enum { ESCAPE = 6 }; /* length of \uXXXX */

static const char *skip_blanks(const char *at, const char *end)
{
	while (at < end && (*at == ' ' || *at == '\t' || *at == '\r'))
		at++;
	return at;
}

/* Returns NULL if there is no digit. */
static const char *skip_digits(const char *at, const char *end)
{
	const char *start = at;

	while (at < end && *at >= '0' && *at <= '9')
		at++;
	return at > start ? at : NULL;
}

/* The grammar of RFC 8259, section 6. */
static bool spells_number(const char *at, const char *end)
{
	at += at < end && *at == '-';
	at = at < end && *at == '0' ? at + 1 : skip_digits(at, end);
	if (at && at < end && *at == '.')
		at = skip_digits(at + 1, end);
	if (at && at < end && (*at == 'e' || *at == 'E')) {
		at++;
		at = skip_digits(at + (at < end && (*at == '+' || *at == '-')), end);
	}
	return at == end;
}

/* Returns the value of a \uXXXX escape, or -1 if there is none at `at`. */
static long escaped_unit(const char *at, const char *end)
{
	long unit = 0;

	if (end - at < ESCAPE || at[0] != '\\' || at[1] != 'u')
		return -1;
	for (size_t i = 2; i < ESCAPE; i++) {
		if (!isxdigit((unsigned char)at[i]))
			return -1;
		unit = 16 * unit + (at[i] <= '9' ? at[i] - '0' : (at[i] | 0x20) - 'a' + 10);
	}
	return unit;
}

/* Copies the string whose opening quote is at `at`, and returns its end. */
static const char *copy_string(const char *at, const char *end, struct buf *out)
{
	const char *from = at++;

	while (at < end && *at != '"') {
		long unit = *at == '\\' ? escaped_unit(at, end) : -1;

		if (unit < 0) {
			at += *at == '\\' && at + 1 < end ? 2 : 1;
		} else if (unit / 0x400 == 0xd800 / 0x400 &&
			   escaped_unit(at + ESCAPE, end) / 0x400 == 0xdc00 / 0x400) {
			at += 2 * ESCAPE;
		} else if (unit == 0 || (unit >= 0xd800 && unit <= 0xdfff)) {
			buf_add(out, from, (size_t)(at - from));
			buf_add(out, "\\ufffd", ESCAPE);
			from = at += ESCAPE;
		} else {
			at += ESCAPE;
		}
	}
	at += at < end;
	buf_add(out, from, (size_t)(at - from));
	return at;
}

static bool is_in_word(char c)
{
	return isalnum((unsigned char)c) || c == '-' || c == '+' || c == '.';
}

/* Copies a number or a literal, and returns its end. */
static const char *copy_word(const char *word, const char *end, struct buf *out)
{
	static const char *const constants[][2] = { { "NaN", "null" },
						    { "Infinity", "\"inf\"" },
						    { "-Infinity", "\"-inf\"" } };
	const char *at = word, *after;
	size_t length;

	while (at < end && is_in_word(*at))
		at++;
	length = (size_t)(at - word);
	after = skip_blanks(at, end);
	if (after < end && *after == ':') { /* a key without quotes stays invalid */
		buf_add(out, word, length);
		return at;
	}
	if (spells_number(word, at)) {
		buf_add(out, "\"", 1);
		buf_add(out, word, length);
		buf_add(out, "\"", 1);
		return at;
	}
	for (size_t i = 0; i < ARRAY_SIZE(constants); i++)
		if (strlen(constants[i][0]) == length && !memcmp(word, constants[i][0], length)) {
			buf_add(out, constants[i][1], strlen(constants[i][1]));
			return at;
		}
	buf_add(out, word, length);
	return at;
}

static int rewrite_line(const char *at, const char *end, struct buf *out, struct error *err)
{
	int depth = 0;

	while (at < end) {
		if (*at == '"') {
			at = copy_string(at, end, out);
		} else if (is_in_word(*at)) {
			at = copy_word(at, end, out);
		} else {
			depth += (*at == '{' || *at == '[') - (*at == '}' || *at == ']');
			if (depth > JSON_LINE_DEPTH)
				return error_set(err, "JSON is nested more than %d levels deep",
						 JSON_LINE_DEPTH);
			buf_add(out, at++, 1);
		}
	}
	return 0;
}

struct json *json_line_parse(const char *line, size_t length, struct error *err)
{
	const char *end = line + length, *start = skip_blanks(line, end);
	SCOPED_BUF struct buf text = { 0 };
	struct json *record = NULL;
	struct error why;

	if (end - start > 3 && memcmp(start, "\xef\xbb\xbf", 3) == 0) /* of a concatenated file */
		start = skip_blanks(start + 3, end);
	if (start == end || *start != '{') {
		error_set(err, "expected a JSON object, such as {\"name\": 1}, on each line");
		return NULL;
	}
	if (length > JSON_LINE_BYTES) {
		error_set(err, "the line is longer than %d MiB", JSON_LINE_BYTES >> 20);
		return NULL;
	}
	buf_reserve(&text, length + length / 2);
	if (rewrite_line(start, end, &text, err) == 0) {
		record = json_parse(text.data, text.length, &why);
		if (!record) /* the column in the prefix is that of the rewritten line */
			error_set(err, "invalid JSON: %s", why.text + why.reason);
	}
	return record;
}

int json_lines_next(struct json_lines *lines, struct json **record, struct error *err)
{
	*record = NULL;
	while (lines->next < lines->end) {
		const char *line = lines->next;
		const char *end = memchr(line, '\n', (size_t)(lines->end - line));

		lines->next = end ? end + 1 : lines->end;
		lines->line++;
		end = end ? end : lines->end;
		if (skip_blanks(line, end) == end)
			continue;
		*record = json_line_parse(line, (size_t)(end - line), err);
		return *record ? 1 : -1;
	}
	return 0;
}

const struct json *json_line_field(const struct json *record, const char *name)
{
	const struct json *found = json_get(record, name);

	for (const char *dot = name; record && !found && (dot = strchr(dot, '.')); dot++) {
		SCOPED_FREE char *key = xstrndup(name, (size_t)(dot - name));

		found = json_line_field(json_get(record, key), dot + 1);
	}
	return found;
}

const char *json_line_cell(const struct json *object, const char *key)
{
	const char *text = json_get_text(object, key);
	bool truth = !text && json_get_bool(object, key, false);

	if (text || truth != json_get_bool(object, key, true))
		return text;
	return truth ? "True" : "False";
}

bool json_line_is_number(const struct json *value)
{
	const char *text = json_text(value);

	return text && (spells_number(text, text + strlen(text)) ||
			strcmp(text + (*text == '-'), "inf") == 0);
}

int json_line_refuse_chat(const struct json *record, const char *path, struct error *err)
{
	for (const char *key = NULL; (key = json_next_key(record, key));) {
		const struct json *value = json_get(record, key);
		const struct json *turn = json_list(value) ? json_at(value, 0) : NULL;

		if ((json_get(turn, "role") &&
		     (json_get(turn, "content") || json_get(turn, "parts") ||
		      json_get(turn, "message"))) ||
		    (json_get(turn, "from") && json_get(turn, "value")))
			return error_file(
				err, path,
				"has chat conversations in the field '%s'; to fine-tune a "
				"model on them, use data.format: chat, or pass --model to dstrain "
				"init",
				key);
	}
	return 0;
}
