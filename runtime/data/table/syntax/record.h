/* Reader of delimited text (RFC 4180), which splits records in place. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_RECORD_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_RECORD_H

#include <stdbool.h>
#include <stddef.h>

struct error;

enum { RECORD_FIELDS = 1 << 20 }; /* limit */

struct record {
	char **fields;
	size_t count;
	size_t line; /* 1-based */
};

/* Initialise `next` and `end` with writable text that is followed by a NUL. */
struct record_reader {
	char *next, *end;
	char delimiter;	    /* ' ': one or more blanks */
	bool plain_quotes;  /* quotes are ordinary characters */
	bool single_quotes; /* fields are quoted with ' instead of " */
	bool blank_lines;   /* a blank line is a record of one empty field */
	bool marks;	  /* skip byte order marks, which concatenated files have at a line start */
	size_t swallowed; /* output: first line of a quoted field that seems to span rows */
	bool unterminated; /* output: the text ends within a quoted field */
	size_t next_line;  /* lines before `next` */
	size_t line;	   /* 1-based line of the current record */
	char **fields;	   /* owned array of trimmed strings, which point into the input */
	size_t count, capacity;
	size_t width; /* field count of the previous record */
};

/* Reads the next record, skipping blank lines. Returns 1, 0 at the end of the text, or -1 with the
 * column in err. */
int record_next(struct record_reader *reader, struct error *err);
/* Skips blank lines. Returns the start of the next record, or NULL at the end of the text. */
const char *record_peek(struct record_reader *reader);
/* After record_peek: reads one line without splitting it, and removes its line end. */
char *record_line(struct record_reader *reader, size_t *length);
void record_reserve(struct record_reader *reader, size_t count); /* capacity for `count` fields */
/* Copies the array of fields, but not their text. The caller frees `fields`. */
struct record record_copy(const struct record *record);
void records_free(struct record *copies, size_t count); /* and the array itself */
/* True if all fields are empty, as in the rows that spreadsheets write below a table. */
bool record_is_empty(const struct record_reader *reader);
/* True if there is a record, and the column is empty or absent in all of them. */
bool records_lack_column(const struct record *records, size_t count, size_t column);
void record_release(struct record_reader *reader);

#endif
