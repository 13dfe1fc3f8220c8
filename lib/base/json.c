/*
 * JSON values. Jansson parses and holds them; printing is done here, because jansson writes floats
 * with 17 digits even where fewer give the same value back.
 */
#include "lib/base/json.h"

#include <assert.h>
#include <jansson.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/units.h"

/* A struct json is a json_t under another name, whose only mutable part is the reference count. */
static json_t *inside(const struct json *json)
{
	return (json_t *)(uintptr_t)json;
}

static struct json *outside(json_t *value)
{
	assert(value);
	return (struct json *)value;
}

void json_start(void)
{
	json_set_alloc_funcs(xmalloc, free);
}

struct json *json_object_new(void)
{
	return outside(json_object());
}

struct json *json_array_new(void)
{
	return outside(json_array());
}

struct json *json_parse(const char *text, size_t length, struct error *err)
{
	json_error_t reason;
	json_t *value = json_loadb(text, length, JSON_REJECT_DUPLICATES, &reason);

	if (value && memchr(text, '\0', length)) { /* jansson skips one after a number */
		json_decref(value);
		error_set(err, "unexpected NUL byte");
		return NULL;
	}
	if (value)
		return outside(value);
	error_set(err, "%s", reason.text);
	error_prefix(err, "line %d, column %d", reason.line, reason.column);
	return NULL;
}

struct json *json_clone(const struct json *json)
{
	return outside(json_deep_copy(inside(json)));
}

void json_free(struct json *json)
{
	json_decref(inside(json));
}

/* JSON is UTF-8, but file names need not be: invalid bytes become '?'. */
static json_t *text_value(const char *text)
{
	json_t *value = json_string(text);
	char *copy;

	if (value)
		return value;
	copy = xstrdup(text);
	for (char *c = copy; *c; c++)
		if ((unsigned char)*c >= 0x80)
			*c = '?';
	value = json_string(copy);
	free(copy);
	return value;
}

void json_add(struct json *to, const char *key, struct json *value)
{
	json_t *name;

	if (!key) {
		json_array_append_new(inside(to), inside(value));
		return;
	}
	name = text_value(key);
	json_object_set_new(inside(to), json_string_value(name), inside(value));
	json_decref(name);
}

void json_remove(struct json *from, const char *key)
{
	json_object_del(inside(from), key);
}

void json_add_text(struct json *to, const char *key, const char *text)
{
	json_add(to, key, outside(text ? text_value(text) : json_null()));
}

void json_add_count(struct json *to, const char *key, uint64_t value)
{
	assert(value <= INT64_MAX);
	json_add(to, key, outside(json_integer((json_int_t)value)));
}

void json_add_real(struct json *to, const char *key, double value)
{
	json_add(to, key, outside(isfinite(value) ? json_real(value) : json_null()));
}

void json_add_bool(struct json *to, const char *key, bool value)
{
	json_add(to, key, outside(json_boolean(value)));
}

struct json *json_add_object(struct json *to, const char *key)
{
	struct json *object = json_object_new();

	json_add(to, key, object);
	return object;
}

struct json *json_add_array(struct json *to, const char *key)
{
	struct json *array = json_array_new();

	json_add(to, key, array);
	return array;
}

void json_add_texts(struct json *to, const char *key, char *const *texts, size_t count)
{
	struct json *array = json_add_array(to, key);

	for (size_t i = 0; i < count; i++)
		json_add_text(array, NULL, texts[i]);
}

void json_add_counts(struct json *to, const char *key, const size_t *values, size_t count)
{
	struct json *array = json_add_array(to, key);

	for (size_t i = 0; i < count; i++)
		json_add_count(array, NULL, values[i]);
}

void json_copy_member(struct json *to, const struct json *from, const char *key)
{
	if (json_get(from, key))
		json_add(to, key, json_clone(json_get(from, key)));
}

const struct json *json_get(const struct json *json, const char *key)
{
	return (const struct json *)json_object_get(inside(json), key);
}

static void *nth(const struct json *json, size_t i)
{
	void *at = json_object_iter(inside(json));

	while (at && i-- > 0)
		at = json_object_iter_next(inside(json), at);
	return at;
}

const struct json *json_at(const struct json *json, size_t i)
{
	if (json_is_array(inside(json)))
		return (const struct json *)json_array_get(inside(json), i);
	return (const struct json *)json_object_iter_value(nth(json, i));
}

const char *json_key_at(const struct json *json, size_t i)
{
	return json_object_iter_key(nth(json, i));
}

const char *json_next_key(const struct json *json, const char *key)
{
	void *at = key ? json_object_iter_next(inside(json), json_object_key_to_iter(key))
		       : json_object_iter(inside(json));

	return json_object_iter_key(at);
}

bool json_list(const struct json *json)
{
	return json_is_array(inside(json));
}

size_t json_size(const struct json *json)
{
	const json_t *value = inside(json);

	return json_is_array(value) ? json_array_size(value) : json_object_size(value);
}

uint64_t json_count(const struct json *json, uint64_t fallback)
{
	const json_t *value = inside(json);

	if (!json_is_integer(value) || json_integer_value(value) < 0)
		return fallback;
	return (uint64_t)json_integer_value(value);
}

unsigned long long json_get_count(const struct json *json, const char *key, uint64_t fallback)
{
	return json_count(json_get(json, key), fallback);
}

double json_number(const struct json *json, double fallback)
{
	return json_is_number(inside(json)) ? json_number_value(inside(json)) : fallback;
}

const char *json_text(const struct json *json)
{
	return json_string_value(inside(json));
}

bool json_unset(const struct json *json)
{
	return json_is_null(inside(json));
}

const char *json_get_text(const struct json *json, const char *key)
{
	return json_text(json_get(json, key));
}

const char *json_get_text_or(const struct json *json, const char *key, const char *fallback)
{
	const char *text = json_get_text(json, key);

	return text ? text : fallback;
}

bool json_has_text(const struct json *json, const char *key, const char *text)
{
	const char *value = json_get_text(json, key);

	return value && strcmp(value, text) == 0;
}

double json_get_real(const struct json *json, const char *key, double fallback)
{
	return json_number(json_get(json, key), fallback);
}

bool json_bool(const struct json *json, bool fallback)
{
	const json_t *value = inside(json);

	return json_is_boolean(value) ? json_is_true(value) : fallback;
}

bool json_get_bool(const struct json *json, const char *key, bool fallback)
{
	return json_bool(json_get(json, key), fallback);
}

/* The shortest of 9 to 17 digits that reads back as the same double; never like an integer. */
static void print_real(double value, struct buf *out)
{
	char text[40];
	double back = 0;

	for (int digits = 9; digits <= 17; digits++) {
		snprintf(text, sizeof(text), "%.*g", digits, value);
		if (units_real(&back, text, IGNORE_ERROR) == 0 && back == value)
			break;
	}
	buf_addf(out, "%s%s", text, strpbrk(text, ".e") ? "" : ".0");
}

/* Length of the control character at `text`, whose last byte is its code point; 0: none. */
static size_t control_length(const char *text)
{
	const unsigned char *at = (const unsigned char *)text;

	if (at[0] == 0xc2)
		return at[1] >= 0x80 && at[1] < 0xa0 ? 2 : 0;
	return at[0] < ' ' || at[0] == 0x7f;
}

/* DEL and C1 are escaped too, so that JSON is exact on a terminal. */
void json_print_text(const char *text, struct buf *out)
{
	const char *special = text;

	buf_add(out, "\"", 1);
	for (;; text = ++special) {
		while (!control_length(special) && *special != '"' && *special != '\\')
			special++;
		buf_add(out, text, (size_t)(special - text));
		if (!*special)
			break;
		if (*special == '\n') {
			buf_add(out, "\\n", 2);
		} else if (control_length(special)) {
			special += control_length(special) - 1;
			buf_addf(out, "\\u%04x", (unsigned char)*special);
		} else {
			buf_addf(out, "\\%c", *special);
		}
	}
	buf_add(out, "\"", 1);
}

static void print_value(json_t *value, size_t indent, size_t depth, struct buf *out);

static void new_line(size_t indent, size_t depth, struct buf *out)
{
	if (indent)
		buf_addf(out, "\n%*s", (int)(indent * depth), "");
}

static void print_object(json_t *object, size_t indent, size_t depth, struct buf *out)
{
	const char *key, *between = "";
	json_t *value;

	buf_add(out, "{", 1);
	json_object_foreach(object, key, value)
	{
		buf_addf(out, "%s", between);
		new_line(indent, depth + 1, out);
		json_print_text(key, out);
		buf_addf(out, indent ? ": " : ":");
		print_value(value, indent, depth + 1, out);
		between = ",";
	}
	if (between[0])
		new_line(indent, depth, out);
	buf_add(out, "}", 1);
}

/* Arrays of plain values stay on one line. */
static void print_array(json_t *array, size_t indent, size_t depth, struct buf *out)
{
	size_t count = json_array_size(array), i;
	bool nested = false;
	json_t *value;

	json_array_foreach(array, i, value) nested |= json_is_object(value) || json_is_array(value);
	buf_add(out, "[", 1);
	json_array_foreach(array, i, value)
	{
		if (nested)
			new_line(indent, depth + 1, out);
		print_value(value, indent, depth + 1, out);
		if (i + 1 < count)
			buf_addf(out, indent && !nested ? ", " : ",");
	}
	if (nested)
		new_line(indent, depth, out);
	buf_add(out, "]", 1);
}

static void print_value(json_t *value, size_t indent, size_t depth, struct buf *out)
{
	switch (json_typeof(value)) {
	case JSON_OBJECT: print_object(value, indent, depth, out); break;
	case JSON_ARRAY: print_array(value, indent, depth, out); break;
	case JSON_STRING: json_print_text(json_string_value(value), out); break;
	case JSON_INTEGER: buf_addf(out, "%" JSON_INTEGER_FORMAT, json_integer_value(value)); break;
	case JSON_REAL: print_real(json_real_value(value), out); break;
	case JSON_TRUE: buf_addf(out, "true"); break;
	case JSON_FALSE: buf_addf(out, "false"); break;
	case JSON_NULL: buf_addf(out, "null"); break;
	}
}

void json_print(const struct json *json, size_t indent, struct buf *out)
{
	print_value(inside(json), indent, 0, out);
	if (indent)
		buf_add(out, "\n", 1);
}
