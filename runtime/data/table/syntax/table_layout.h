/* The layout of a table: record syntax, delimiter, column names and first data rows. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_TABLE_LAYOUT_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_TABLE_LAYOUT_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "runtime/data/schema/schema_table.h"
#include "runtime/data/table/syntax/dialect.h"
#include "runtime/data/table/syntax/record.h"
#include "runtime/data/text/numeral.h"

struct error;
struct table_params;
struct table_slice;
struct table_syntax;

enum {
	TABLE_VERSION = 7, /* latest data.version */
	TABLE_AHEAD = 100, /* records from which the layout is detected */
	TABLE_COLUMNS = RECORD_FIELDS,
};

/* Constant after table_reader_open, and valid until table_reader_close. */
struct table_layout {
	const char *name; /* of the file, for messages */
	const struct table_params *params;
	const struct schema_table *model;  /* NULL except for inference inputs */
	const struct table_syntax *syntax; /* NULL: delimited text */
	void *state;			   /* owned by the syntax */
	char delimiter;			   /* as in struct record_reader; '\0' with a syntax */
	size_t preamble;		   /* set by a syntax: bytes before its line 1 */
	size_t width;
	char **names; /* [width], owned; "" for an unnamed column; NULL: no header */
	/* [first_count] the first data rows, at most TABLE_AHEAD. Slices return them too. */
	struct record *first;
	size_t first_count;
	/* private */
	bool comments;	      /* lines that start with '#' may be comments */
	bool numeric;	      /* the first column is numeric */
	struct record *above; /* [above_count] header, titles and units, if they may recur */
	size_t above_count;
	struct buf text; /* storage for `above` */
};

/* A syntax other than delimited text. Each line that is not blank is one record. */
struct table_syntax {
	/* True if `text`, the start of a file as UTF-8, has this syntax. */
	bool (*matches)(const char *text);
	/* Sets width, names and state from `text`, which holds the first whole lines. */
	int (*look)(struct table_layout *layout, const char *text, size_t length, struct buf *notes,
		    struct error *err);
	/*
	 * Runs on any thread. Sets fields[width], which are preset to "", from a line without its
	 * line end. Fields point into `line`, which may be overwritten, or come from
	 * table_slice_store. The caller adds the file and line to the error.
	 */
	int (*split)(struct table_slice *slice, char *line, size_t length, char **fields,
		     struct error *err);
	void (*release)(void *state);
};

void table_layout_release(struct table_layout *layout);

/* Returns data.delimiter, or '\0' for auto. */
char table_layout_given_delimiter(const struct table_params *params);
/* True if the column is empty in all of the first data rows, and there is at least one. */
bool table_layout_is_empty(const struct table_layout *layout, size_t column);
/* True if the column's name is empty or is pandas' "Unnamed: N". */
bool table_layout_is_nameless(const struct table_layout *layout, size_t column);
/*
 * Finds the decimal separator: data.decimal if it is set, or else that of the first data rows in
 * the numeric and label columns of columns[width] (DECIMAL_AUTO if they have both), or else that of
 * `others`. `others` is the dialect of the training data: zeroed for the first of several files,
 * and NULL for the only one. A file with another delimiter inherits neither their separator nor
 * their data.decimal. Appends a line to `notes` for each uncertain guess.
 */
struct table_dialect table_layout_dialect(const struct table_layout *layout,
					  const struct column *columns,
					  const struct table_dialect *others, struct buf *notes);

#endif
