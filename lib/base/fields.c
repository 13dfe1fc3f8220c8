/* Converts structs to and from messages and JSON, as described by a table of their members. */
#include "lib/base/fields.h"

#include <stdlib.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/wire.h"

void fields_put(struct buf *out, const struct field *fields, const void *record)
{
	for (const struct field *f = fields; f->type != FIELD_END; f++) {
		const void *at = (const char *)record + f->offset;
		const char *text;

		switch (f->type) {
		case FIELD_BOOL: wire_put_u8(out, *(const bool *)at); break;
		case FIELD_U16: wire_put_u16(out, *(const uint16_t *)at); break;
		case FIELD_U32: wire_put_u32(out, *(const uint32_t *)at); break;
		case FIELD_U64: wire_put_u64(out, *(const uint64_t *)at); break;
		case FIELD_F64: wire_put_f64(out, *(const double *)at); break;
		case FIELD_TEXT:
			text = *(char *const *)at;
			wire_put_text(out, text ? text : "");
			break;
		case FIELD_END: break;
		}
	}
}

void fields_get(void *record, const struct field *fields, struct wire *wire)
{
	for (const struct field *f = fields; f->type != FIELD_END; f++) {
		void *at = (char *)record + f->offset;

		switch (f->type) {
		case FIELD_BOOL: *(bool *)at = wire_get_u8(wire) != 0; break;
		case FIELD_U16: *(uint16_t *)at = wire_get_u16(wire); break;
		case FIELD_U32: *(uint32_t *)at = wire_get_u32(wire); break;
		case FIELD_U64: *(uint64_t *)at = wire_get_u64(wire); break;
		case FIELD_F64: *(double *)at = wire_get_f64(wire); break;
		case FIELD_TEXT: *(char **)at = wire_get_text(wire); break;
		case FIELD_END: break;
		}
	}
}

void fields_add_json(struct json *to, const struct field *fields, const void *record)
{
	for (const struct field *f = fields; f->type != FIELD_END; f++) {
		const void *at = (const char *)record + f->offset;

		switch (f->type) {
		case FIELD_BOOL:
			if (*(const bool *)at || !f->optional)
				json_add_bool(to, f->key, *(const bool *)at);
			break;
		case FIELD_U16: json_add_count(to, f->key, *(const uint16_t *)at); break;
		case FIELD_U32: json_add_count(to, f->key, *(const uint32_t *)at); break;
		case FIELD_U64: json_add_count(to, f->key, *(const uint64_t *)at); break;
		case FIELD_F64: json_add_real(to, f->key, *(const double *)at); break;
		case FIELD_TEXT:
			if (*(char *const *)at || !f->optional)
				json_add_text(to, f->key, *(char *const *)at);
			break;
		case FIELD_END: break;
		}
	}
}

static uint64_t get_count(const struct json *from, const struct field *field)
{
	return json_get_count(from, field->key, (uint64_t)field->fallback);
}

void fields_get_json(void *record, const struct field *fields, const struct json *from)
{
	for (const struct field *f = fields; f->type != FIELD_END; f++) {
		void *at = (char *)record + f->offset;
		const char *text;

		switch (f->type) {
		case FIELD_BOOL: *(bool *)at = json_get_bool(from, f->key, f->fallback != 0); break;
		case FIELD_U16: *(uint16_t *)at = (uint16_t)get_count(from, f); break;
		case FIELD_U32: *(uint32_t *)at = (uint32_t)get_count(from, f); break;
		case FIELD_U64: *(uint64_t *)at = get_count(from, f); break;
		case FIELD_F64: *(double *)at = json_get_real(from, f->key, f->fallback); break;
		case FIELD_TEXT:
			text = json_get_text(from, f->key);
			*(char **)at = text ? xstrdup(text) : NULL;
			break;
		case FIELD_END: break;
		}
	}
}

void fields_release(void *record, const struct field *fields)
{
	for (const struct field *f = fields; f->type != FIELD_END; f++)
		if (f->type == FIELD_TEXT)
			free(*(char **)(void *)((char *)record + f->offset));
}
