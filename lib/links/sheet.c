/* A spreadsheet saved as text: lines of cells between commas, semicolons or tabs. */
#include "lib/links/sheet.h"

#include <ctype.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/memory.h"

static void sheet_add_note(struct sheet *sheet, const char *text, int line)
{
	ARRAY_APPEND(sheet->notes, sheet->note_count, (struct sheet_note){ text, line });
}

static char *sheet_skip_blanks(char *text)
{
	return text + strspn(text, " ");
}

/* Ends the cell at `text`, which may be quoted. Returns the start of the next one, NULL after the
 * last. */
static char *cut_cell(char **text, char separator)
{
	char *start = sheet_skip_blanks(*text),
	     *quote = *start == '"' ? strchr(start + 1, '"') : NULL;
	char *next, *end;

	if (quote && strchr((char[]){ separator, '\r', '\0' }, *sheet_skip_blanks(quote + 1))) {
		*text = start + 1;
		*quote = '\0';
		next = sheet_skip_blanks(quote + 1);
		return *next == separator ? next + 1 : NULL;
	}
	next = strchr(start, separator);
	end = next ? next : start + strlen(start);
	while (end > start && isspace((unsigned char)end[-1]))
		end--;
	*text = start;
	*end = '\0';
	return next ? next + 1 : NULL;
}

/* Ignores the separators that spreadsheets write for empty cells at the end of lines and of the
 * file. */
static void sheet_add_row(struct sheet *sheet, char *line, int number, char separator)
{
	size_t most = sheet->count ? sheet->rows[0].count : SIZE_MAX, used = 0;
	struct sheet_row row = { .line = number };

	for (char *text = line, *next; text; text = next) {
		next = cut_cell(&text, separator);
		ARRAY_APPEND(row.cells, row.count,
			     (struct sheet_cell){ text, (int)(text - line) + 1 });
		used = text[0] ? row.count : used;
	}
	while (row.count > used && (row.count > most || sheet->count == 0 || used == 0))
		row.count--;
	if (row.count == 0) {
		free(row.cells);
		return;
	}
	if (sheet->count == 1 && sheet->rows[0].count == 1) { /* a title */
		sheet_add_note(sheet, sheet->rows[0].cells[0].text, sheet->rows[0].line);
		free(sheet->rows[--sheet->count].cells);
	}
	ARRAY_APPEND(sheet->rows, sheet->count, row);
}

static bool is_blank(const char *line)
{
	return line[strspn(line, " \t\r")] == '\0' || line[0] == '#';
}

struct sheet sheet_read(const char *text, const char *path, struct problems *problems)
{
	struct sheet sheet = { .text = xstrdup(text), .path = path, .problems = problems };
	char *line = sheet.text, separator = '\0';
	int number = 1;

	for (char *next; line; line = next, number++) {
		next = strchr(line, '\n');
		if (next)
			*next++ = '\0';
		if (line[0] == '#')
			sheet_add_note(&sheet, line, number);
		if (is_blank(line))
			continue;
		if (!separator && strncasecmp(line, "sep=", 4) == 0) { /* a hint for spreadsheets */
			separator = line[4];
			continue;
		}
		if (!separator)
			separator = strchr(line, '\t') ? '\t' : strchr(line, ';') ? ';' : ',';
		sheet_add_row(&sheet, line, number, separator);
	}
	return sheet;
}

void sheet_release(struct sheet *sheet)
{
	for (size_t i = 0; i < sheet->count; i++)
		free(sheet->rows[i].cells);
	free(sheet->rows);
	free(sheet->notes);
	free(sheet->text);
}

struct location sheet_location(const struct sheet *sheet, const struct sheet_row *row, size_t cell)
{
	return (struct location){ sheet->path, row->line, row->cells[cell].column };
}
