/* The columns of a table, and their roles. */
#include "runtime/data/schema/column.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"

enum { SHOWN_BYTES = 80 };

static struct column_text shorten(const char *name)
{
	size_t length = name ? utf8_printable(name, strnlen(name, SHOWN_BYTES)) : 0;
	struct column_text out = { "" };

	if (length)
		snprintf(out.text, sizeof(out.text), "%.*s%s", (int)length, name,
			 name[length] ? "..." : "");
	return out;
}

struct column_text column_show(const char *name, size_t index)
{
	struct column_text shown = shorten(name), out;

	if (shown.text[0])
		snprintf(out.text, sizeof(out.text), "column '%.*s'", SHOWN_BYTES + 3, shown.text);
	else
		snprintf(out.text, sizeof(out.text), "column %zu", index + 1);
	return out;
}

int column_blame(const char *name, size_t index, struct error *err)
{
	snprintf(err->at.column, sizeof(err->at.column), "%s", shorten(name).text);
	return error_prefix(err, "%s", column_show(name, index).text);
}

struct column *columns_new(char *const *names, size_t width)
{
	struct column *columns = xcalloc(width, sizeof(*columns));

	for (size_t i = 0; names && i < width; i++)
		columns[i].name = xstrdup(names[i]);
	return columns;
}

void columns_free(struct column *columns, size_t width)
{
	for (size_t i = 0; i < width; i++)
		free(columns[i].name);
	free(columns);
}

struct column_names columns_index(const struct column *columns, size_t width)
{
	struct column_names names = { 0 };

	for (size_t i = 0; i < width; i++)
		column_names_add(&names, columns[i].name);
	return names;
}

void columns_assign_slots(struct column *columns, size_t width, size_t *numbers, size_t *words)
{
	*numbers = *words = 0;
	for (size_t i = 0; i < width; i++) {
		if (columns[i].kind == CELL_NUMBER)
			columns[i].slot = (*numbers)++;
		else if (column_has_words(&columns[i]))
			columns[i].slot = (*words)++;
	}
}

int columns_mark_group(struct column *columns, size_t width, const char *path, const char *name,
		       struct error *err)
{
	SCOPED(column_names_release) struct column_names names = columns_index(columns, width);
	size_t column;

	if (column_names_resolve(&names, path, name, &column, err) < 0)
		return -1;
	columns[column].groups = true;
	return 0;
}
