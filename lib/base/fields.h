/*
 * Describes the members of a flat struct in one table, which writes, reads and frees them. A table
 * ends with { 0 }, and its order is that of the message or of the JSON keys.
 */
#ifndef DSTRAIN_LIB_BASE_FIELDS_H
#define DSTRAIN_LIB_BASE_FIELDS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct buf;
struct json;
struct wire;

enum field_type { FIELD_END, FIELD_BOOL, FIELD_U16, FIELD_U32, FIELD_U64, FIELD_F64, FIELD_TEXT };

struct field {
	enum field_type type;
	size_t offset;
	const char *key; /* in JSON */
	double fallback; /* of a number or bool whose key is missing; a missing string is NULL */
	bool optional;	 /* JSON omits the member if it is false or NULL */
};

/* clang-format off */
#define FIELD_AT(record, member)                                                        \
	.type = _Generic(((struct record *)0)->member, bool: FIELD_BOOL,                \
			 uint16_t: FIELD_U16, uint32_t: FIELD_U32, uint64_t: FIELD_U64, \
			 double: FIELD_F64, char *: FIELD_TEXT),                        \
	.offset = offsetof(struct record, member)
#define FIELD(record, member) { FIELD_AT(record, member) }
/* The key may be followed by other members of struct field. */
#define JSON_FIELD(record, member, ...) { FIELD_AT(record, member), .key = __VA_ARGS__ }
/* clang-format on */

/* A NULL string is sent as "". */
void fields_put(struct buf *out, const struct field *fields, const void *record);
void fields_get(void *record, const struct field *fields, struct wire *wire);
void fields_add_json(struct json *to, const struct field *fields, const void *record);
void fields_get_json(void *record, const struct field *fields, const struct json *from);
/* Frees the strings that fields_get or fields_get_json allocated. */
void fields_release(void *record, const struct field *fields);

#endif
