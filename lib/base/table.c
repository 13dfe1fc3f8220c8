/* Text in aligned columns. */
#include "lib/base/table.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/unicode.h"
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

/* Length of the part of `text` that fits into `columns`: whole words or flags, at least one. */
static size_t fitting(const char *text, size_t columns)
{
	const char *gap = strncmp(text, "--set ", strlen("--set ")) == 0 ? " --" : " ";
	size_t fits = 0;

	for (size_t end = 0;; end++) {
		if (text[end] && strncmp(text + end, gap, strlen(gap)) != 0)
			continue;
		if (fits && unicode_width(text, end) > columns)
			return fits;
		fits = end;
		if (!text[end])
			return fits;
	}
}

/* Prints the last column, wrapped to lines that start at column `from`. Flags are wrapped with
 * backslashes, so that they can be pasted into a shell. */
static void print_last(const struct table *table, const char *text, size_t from, struct buf *out)
{
	size_t columns = table->width > from + NARROWEST ? table->width - from : NARROWEST;
	const char *end = strncmp(text, "--", 2) == 0 && table->keys ? " \\" : "";
	size_t length;

	while (table->width && (length = fitting(text, columns - strlen(end))) < strlen(text)) {
		buf_add(out, text, length);
		buf_addf(out, "%s\n%*s", end, (int)from, "");
		text += length + 1;
	}
	buf_addf(out, "%s\n", text);
}

/* The columns that are printed side by side: the keys, and those from `first` to before `end`. */
struct block {
	const size_t *widths; /* of all columns */
	size_t first, end;
};

static void print_row(const struct table *table, char *const *cells, const struct block *block,
		      struct buf *out)
{
	size_t from = table->indent;

	buf_addf(out, "%*s", (int)table->indent, "");
	for (size_t i = 0; i < block->end; i++) {
		int blanks = (int)(block->widths[i] - unicode_width(cells[i], strlen(cells[i])));

		if (i >= table->keys && i < block->first)
			continue;
		if (table->align[i] == 'r')
			buf_addf(out, "%*s", blanks, "");
		if (i + 1 == block->end)
			break;
		buf_addf(out, "%s", cells[i]);
		buf_addf(out, "%*s", (table->align[i] == 'l' ? blanks : 0) + GAP, "");
		from += block->widths[i] + GAP;
	}
	print_last(table, cells[block->end - 1], from, out);
}

/* Width that a column needs if it is the last of a block, where its words can be wrapped. */
static size_t least_width(const struct table *table, size_t column, size_t width)
{
	size_t least = width < NARROWEST ? width : NARROWEST;

	for (size_t i = column; i < table->count; i += strlen(table->align)) {
		size_t line = unicode_width(table->cells[i], fitting(table->cells[i], NARROWEST));

		least = line > least ? line : least;
	}
	return table->align[column] == 'l' ? least : width;
}

/* Returns the end of the block: it has as many columns as fit, and at least one besides the keys.
 */
static size_t block_end(const struct table *table, const struct block *block)
{
	size_t from = table->indent, i;

	for (i = 0; table->align[i]; i++) {
		if (table->keys && table->width && i > block->first &&
		    from + least_width(table, i, block->widths[i]) > table->width)
			break;
		if (i < table->keys || i >= block->first)
			from += block->widths[i] + GAP;
	}
	return i;
}

void table_print(const struct table *table, struct buf *out)
{
	size_t columns = strlen(table->align);
	size_t *widths = xcalloc(columns, sizeof(*widths));
	struct block block = { widths, .first = table->keys };

	assert(table->count % columns == 0);
	for (size_t i = 0; i < table->count; i++) {
		size_t width = unicode_width(table->cells[i], strlen(table->cells[i]));

		if (width > widths[i % columns])
			widths[i % columns] = width;
	}
	for (; block.end < columns; block.first = block.end) {
		buf_addf(out, block.end ? "\n" : "");
		block.end = block_end(table, &block);
		for (size_t i = 0; i < table->count; i += columns)
			print_row(table, &table->cells[i], &block, out);
	}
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
