/*
 * The first line is the signature and a JSON object: "names" of the columns, the indices of the
 * "strings" and "categories" among them, the "omitted" columns with "name" and "reason", and the
 * source's "rows" if this is a sample. Each further line is a row: a colon and a tab, then each
 * field followed by a tab. Fields have the escapes \t, \n, \r and \\. A null is an empty field.
 */
#include "runtime/data/table/syntax/typed_table.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "runtime/data/table/syntax/table_layout.h"
#include "runtime/data/table/syntax/table_slice.h"

static const char signature[] = "#dstrain-table 1 ";

static bool typed_matches(const char *text)
{
	return strncmp(text, signature, strlen(signature)) == 0;
}

static int typed_look(struct table_layout *layout, const char *text, size_t length,
		      struct buf *notes, struct error *err)
{
	const char *end = memchr(text, '\n', length), *start = text + strlen(signature);
	struct json *header = end ? json_parse(start, (size_t)(end - start), err) : NULL;
	const struct json *names = json_get(header, "names");

	(void)notes;
	layout->state = header;
	if (!end || !json_at(names, 0))
		return error_file(err, layout->name,
				  ": the converted table is damaged; run `dstrain clean`");
	layout->width = json_size(names);
	layout->names = xcalloc(layout->width, sizeof(*layout->names));
	for (size_t i = 0; i < layout->width; i++) {
		const char *name = json_text(json_at(names, i));

		layout->names[i] = xstrdup(name ? name : "");
	}
	layout->preamble = (size_t)(end - text) + 1;
	return 0;
}

static void unescape(char *field)
{
	char *to = field;

	for (const char *at = field; *at; at++) {
		char c = *at;

		if (c == '\\' && at[1]) {
			at++;
			c = *at == 't' ? '\t' : *at == 'n' ? '\n' : *at == 'r' ? '\r' : *at;
		}
		*to++ = c;
	}
	*to = '\0';
}

static int typed_split(struct table_slice *slice, char *line, size_t length, char **fields,
		       struct error *err)
{
	bool escaped = memchr(line, '\\', length) != NULL;
	char *end = line + length, *tab = memchr(line, '\t', length);

	for (size_t i = 0; tab && i < slice->layout->width; i++) {
		char *field = tab + 1;

		tab = memchr(field, '\t', (size_t)(end - field));
		if (!tab)
			break;
		*tab = '\0';
		fields[i] = field;
		if (escaped)
			unescape(field);
	}
	if (!tab || tab + 1 != end)
		return error_set(err, "the converted row is damaged; run `dstrain clean`");
	return 0;
}

static void typed_release(void *state)
{
	json_free(state);
}

const struct table_syntax typed_table_syntax = {
	.matches = typed_matches,
	.look = typed_look,
	.split = typed_split,
	.release = typed_release,
};

static const struct json *header_member(const struct table_layout *layout, const char *key)
{
	return layout->syntax == &typed_table_syntax ? json_get(layout->state, key) : NULL;
}

static bool header_lists(const struct table_layout *layout, const char *key, size_t column)
{
	const struct json *columns = header_member(layout, key);

	for (size_t i = 0; i < json_size(columns); i++)
		if (json_count(json_at(columns, i), SIZE_MAX) == column)
			return true;
	return false;
}

bool typed_table_is_string(const struct table_layout *layout, size_t column)
{
	return header_lists(layout, "strings", column);
}

bool typed_table_is_category(const struct table_layout *layout, size_t column)
{
	return header_lists(layout, "categories", column);
}

double typed_table_source_rows(const struct table_layout *layout)
{
	return (double)json_count(header_member(layout, "rows"), 0);
}

void typed_table_notes(const struct table_layout *layout, struct buf *notes)
{
	const struct json *omitted = header_member(layout, "omitted");

	for (size_t i = 0; i < json_size(omitted); i++) {
		const char *name = json_get_text(json_at(omitted, i), "name");
		const char *reason = json_get_text(json_at(omitted, i), "reason");

		if (name && reason)
			buf_addf(notes, "'%s': leaving out the column '%s', because %s\n",
				 layout->name, name, reason);
	}
}
