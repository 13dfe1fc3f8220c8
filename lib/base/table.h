/* Text in aligned columns. */
#ifndef DSTRAIN_LIB_BASE_TABLE_H
#define DSTRAIN_LIB_BASE_TABLE_H

#include <stddef.h>

struct buf;

/* Zeroed except for `align`; cells fill it row by row. */
struct table {
	const char *align; /* a letter per column: 'l' or 'r' */
	size_t indent;	   /* blanks before each row */
	size_t width;	   /* maximum width of a row, by wrapping the last column; 0: no limit */
	size_t keys;	   /* columns beyond `width` continue below, after this many; 0: never */
	char **cells;
	size_t count;
};

/* Control characters of a cell show as blanks or '?'. */
void table_add(struct table *table, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Adds a row to a table of two columns. */
void table_add_pair(struct table *table, const char *label, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
void table_head(struct table *table, const char *const *texts); /* NULL-terminated */
void table_print(const struct table *table, struct buf *out);	/* two blanks between columns */
void table_print_markdown(const struct table *table, struct buf *out); /* first row: headings */
void table_release(struct table *table);

#endif
