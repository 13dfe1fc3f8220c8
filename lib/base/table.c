/* Text in aligned columns. */
#include "lib/base/table.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/utf8.h"

enum { GAP = 2, NARROWEST = 24 }; /* least width of a wrapped last column */

static void add_cell(struct table *table, char *text)
{
	utf8_mask_controls(text);
	ARRAY_APPEND(table->cells, table->count, text);
}

void table_add(struct table *table, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	add_cell(table, xvasprintf(format, args));
	va_end(args);
}

void table_add_pair(struct table *table, const char *label, const char *format, ...)
{
	va_list args;

	add_cell(table, xstrdup(label));
	va_start(args, format);
	add_cell(table, xvasprintf(format, args));
	va_end(args);
}

void table_head(struct table *table, const char *const *texts)
{
	for (; *texts; texts++)
		table_add(table, "%s", *texts);
}

/* Characters of UTF-8, not bytes. */
static size_t shown(const char *text, size_t length)
{
	size_t count = 0;

	for (size_t i = 0; i < length; i++)
		count += ((unsigned char)text[i] & 0xc0) != 0x80;
	return count;
}

/* Length of the part of `text` that fits into `columns` characters: whole words, at least one. */
static size_t fitting(const char *text, size_t columns)
{
	size_t fits = 0;

	for (size_t end = 0;; end++) {
		if (text[end] && text[end] != ' ')
			continue;
		if (fits && shown(text, end) > columns)
			return fits;
		fits = end;
		if (!text[end])
			return fits;
	}
}

/* Prints the last column, wrapped to lines that start at column `from`. */
static void print_last(const struct table *table, const char *text, size_t from, struct buf *out)
{
	size_t columns = table->width > from + NARROWEST ? table->width - from : NARROWEST;
	size_t length;

	while (table->width && (length = fitting(text, columns)) < strlen(text)) {
		buf_add(out, text, length);
		buf_addf(out, "\n%*s", (int)from, "");
		text += length + 1;
	}
	buf_addf(out, "%s\n", text);
}

static void print_row(const struct table *table, char *const *cells, const size_t *widths,
		      struct buf *out)
{
	size_t columns = strlen(table->align), from = table->indent;

	buf_addf(out, "%*s", (int)table->indent, "");
	for (size_t i = 0; i < columns; i++) {
		int blanks = (int)(widths[i] - shown(cells[i], strlen(cells[i])));

		if (table->align[i] == 'r')
			buf_addf(out, "%*s", blanks, "");
		if (i + 1 == columns)
			break;
		buf_addf(out, "%s", cells[i]);
		buf_addf(out, "%*s", (table->align[i] == 'l' ? blanks : 0) + GAP, "");
		from += widths[i] + GAP;
	}
	print_last(table, cells[columns - 1], from, out);
}

void table_print(const struct table *table, struct buf *out)
{
	size_t columns = strlen(table->align);
	size_t *widths = xcalloc(columns, sizeof(*widths));

	assert(table->count % columns == 0);
	for (size_t i = 0; i < table->count; i++) {
		size_t width = shown(table->cells[i], strlen(table->cells[i]));

		if (width > widths[i % columns])
			widths[i % columns] = width;
	}
	for (size_t i = 0; i < table->count; i += columns)
		print_row(table, &table->cells[i], widths, out);
	free(widths);
}

void table_print_markdown(const struct table *table, struct buf *out)
{
	size_t columns = strlen(table->align);

	for (size_t i = 0; i < table->count; i++) {
		buf_addf(out, i % columns ? " " : "| ");
		for (const char *c = table->cells[i]; *c; c++) {
			buf_addf(out, *c == '|' ? "\\" : "");
			buf_add(out, c, 1);
		}
		buf_addf(out, " |");
		if ((i + 1) % columns == 0)
			buf_addf(out, "\n");
		for (size_t j = 0; i + 1 == columns && j < columns; j++)
			buf_addf(out, "%s%s", table->align[j] == 'r' ? "|---:" : "|---",
				 j + 1 == columns ? "|\n" : "");
	}
}

void table_release(struct table *table)
{
	texts_free(table->cells, table->count);
	table->cells = NULL;
	table->count = 0;
}
