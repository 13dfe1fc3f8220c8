/* Reader of delimited text (RFC 4180), which splits records in place. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_RECORD_H
#define DSTRAIN_RUNTIME_DATA_TABLE_RECORD_H

#include <stdbool.h>
#include <stddef.h>

struct error;

struct record {
	char **fields;
	size_t count;
	size_t line; /* from 1 */
};

/* Initialise `next` and `end` with writable text that is followed by a NUL. */
struct record_reader {
	char *next, *end;
	char delimiter;	   /* ' ': one or more blanks */
	bool plain_quotes; /* quotes are ordinary characters */
	size_t swallowed;  /* output: first line of a quoted field that contains whole records */
	size_t next_line;  /* lines before `next` */
	size_t line;	   /* line of the record, from 1 */
	char **fields;	   /* owned array; its texts are in the input, with blanks trimmed */
	size_t count, room;
	size_t width; /* number of fields of the previous record */
};

/* 1: a record; 0: end of text; -1: an error, with the column in err. Skips blank lines. */
int record_next(struct record_reader *reader, struct error *err);
/* True if all of its fields are: spreadsheets write such records below a table. */
bool record_is_empty(const struct record_reader *reader);
void record_release(struct record_reader *reader);

#endif
