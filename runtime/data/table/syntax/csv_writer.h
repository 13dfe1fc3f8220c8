/* Writes the cells and column names of CSV output. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_CSV_WRITER_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_CSV_WRITER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

struct buf;
struct vocabulary;

/* Zeroed is valid. Threads may share a writer. */
struct csv_writer {
	bool raw;	     /* formulas are not escaped */
	atomic_bool escaped; /* output: a formula has been escaped */
};

/* Appends one cell, quoted as in RFC 4180 if necessary. Unless the writer is raw, an apostrophe
 * precedes text that a spreadsheet would evaluate as a formula. */
void csv_writer_cell(struct csv_writer *writer, const char *text, struct buf *out);

/*
 * Makes the allocated `names` unique as they will be written, replacing them where necessary. A
 * name in `reserved` gets the prefix "input_"; a duplicate gets ".1", ".2" and so on, as in pandas.
 */
void csv_writer_unique(struct csv_writer *writer, char **names, size_t count,
		       const struct vocabulary *reserved);

#endif
