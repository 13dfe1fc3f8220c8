/* Parses a spreadsheet saved as text, with cells separated by commas, semicolons or tabs. */
#ifndef DSTRAIN_LIB_LINKS_SHEET_H
#define DSTRAIN_LIB_LINKS_SHEET_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/setting.h"

struct sheet_cell {
	char *text;
	int column;
};

struct sheet_row {
	struct sheet_cell *cells;
	size_t count;
	int line;
};

struct sheet_note {
	const char *text;
	int line;
};

struct sheet {
	char *text; /* cells and notes point into it */
	const char *path;
	struct sheet_row *rows; /* [count]; the first is the header */
	size_t count;
	struct sheet_note *notes; /* [note_count] titles and comments */
	size_t note_count;
	bool decimal_comma; /* set by the caller, which knows the numeric columns */
	struct problems *problems;
};

/* Copies `text`; borrows `path` and `problems`. */
struct sheet sheet_read(const char *text, const char *path, struct problems *problems);
struct location sheet_location(const struct sheet *sheet, const struct sheet_row *row, size_t cell);
void sheet_release(struct sheet *sheet);

#endif
