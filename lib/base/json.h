/* JSON values, implemented with jansson. Getters return a default for missing or mistyped members.
 */
#ifndef DSTRAIN_LIB_BASE_JSON_H
#define DSTRAIN_LIB_BASE_JSON_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct buf;
struct error;
struct json; /* a reference to a value */

/* Call before any other function here. Makes out-of-memory errors fatal, as in memory.h. */
void json_start(void);

struct json *json_object_new(void);
struct json *json_array_new(void);
struct json *json_parse(const char *text, size_t length,
			struct error *err); /* NULL: err has line and column */
struct json *json_clone(const struct json *json);
void json_free(struct json *json); /* may be NULL */

/* Adds to an object (key given) or to the end of an array (key NULL). json_add takes ownership of
 * `value`. */
void json_add(struct json *to, const char *key, struct json *value);
void json_add_text(struct json *to, const char *key, const char *text); /* NULL text: null */
void json_add_count(struct json *to, const char *key, uint64_t value);
void json_add_real(struct json *to, const char *key, double value); /* not finite: null */
void json_add_bool(struct json *to, const char *key, bool value);
/* These add an array of `count` elements. */
void json_add_texts(struct json *to, const char *key, char *const *texts, size_t count);
void json_add_counts(struct json *to, const char *key, const size_t *values, size_t count);
/* These add an empty object or array, and return it for filling. It belongs to `to`. */
struct json *json_add_object(struct json *to, const char *key);
struct json *json_add_array(struct json *to, const char *key);
/* Adds a copy of a member of `from` (may be NULL), if it has that member. */
void json_copy_member(struct json *to, const struct json *from, const char *key);
void json_remove(struct json *from, const char *key); /* the member may be absent */

/* Borrowed from `json`; NULL, 0, fallback or false if there is no such member of that type. */
const struct json *json_get(const struct json *json, const char *key);
const struct json *json_at(const struct json *json, size_t i); /* element or member i */
const char *json_key_at(const struct json *json, size_t i);    /* key of member i, in order */
size_t json_size(const struct json *json);		       /* number of elements or members */
/* Iterates over the keys of an object in order. `key` is the previous result, or NULL to start. */
const char *json_next_key(const struct json *json, const char *key);
bool json_list(const struct json *json); /* true for an array */
const char *json_get_text(const struct json *json, const char *key);
const char *json_get_text_or(const struct json *json, const char *key, const char *fallback);
/* True if the member is a string equal to `text`. */
bool json_has_text(const struct json *json, const char *key, const char *text);
/* Returns unsigned long long, for use with %llu. */
unsigned long long json_get_count(const struct json *json, const char *key, uint64_t fallback);
double json_get_real(const struct json *json, const char *key, double fallback);
bool json_bool(const struct json *json, bool fallback);
bool json_get_bool(const struct json *json, const char *key, bool fallback);
/* Converts the value itself to a number; `json` may be NULL. */
uint64_t json_count(const struct json *json, uint64_t fallback);
double json_number(const struct json *json, double fallback);
const char *json_text(const struct json *json); /* borrowed; NULL: not a string */
bool json_unset(const struct json *json);	/* true for JSON null */

/* Prints keys in insertion order, and floats with enough digits to round-trip. With indent 0,
 * prints one line without a newline; otherwise ends with a newline. */
void json_print(const struct json *json, size_t indent, struct buf *out);
void json_print_text(const char *text, struct buf *out); /* in quotes, with escapes */

#endif
