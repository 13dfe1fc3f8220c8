/* Streams the records of a table in bounded memory. All commands read tables through it. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_TABLE_READER_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_TABLE_READER_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/table/syntax/table_layout.h"
#include "runtime/data/table/syntax/table_slice.h"

struct table_reader;

struct table_progress {
	double done, total; /* bytes of the file as stored; total 0: unknown, as for a pipe */
	double rows;	    /* estimated number of data rows in the whole file; 0: unknown */
	bool sampled;	    /* parts of the file are left out */
};

/*
 * Opens a file, or standard input for "-", and detects its layout from the first lines. `params`
 * and `model` are borrowed. `model` is NULL except for inference inputs, whose layout is the one
 * that has the model's columns. Appends a line to `notes` (may be NULL) for each uncertain guess.
 * An empty file is an error; a single column is not. *out is NULL on failure.
 */
int table_reader_open(struct table_reader **out, const char *path,
		      const struct table_params *params, const struct schema_table *model,
		      struct buf *notes, struct error *err);
const struct table_layout *table_reader_layout(const struct table_reader *reader);
bool table_reader_is_empty(const struct table_reader *reader); /* before reading: no rows follow */
/*
 * Limits reading to about `bytes`, in evenly spread pieces. Reads only the start if the file is
 * compressed or in UTF-16. Call before table_reader_next. Line numbers are 0
 * after the first piece.
 */
void table_reader_sample(struct table_reader *reader, size_t bytes);
/* Opens a file and calls table_reader_sample. Converts only a sample of a Parquet or Arrow file. */
int table_reader_open_sample(struct table_reader **out, const char *path,
			     const struct table_params *params, size_t bytes, struct buf *notes,
			     struct error *err);
/*
 * Fills up to `capacity` slices, which are zeroed or were filled before, with the next records:
 * about TABLE_SLICE bytes each. On a pipe, waits only for one whole record. Returns the number of
 * slices, 0 at the end, or -1. Only one thread at a time may call this.
 */
int table_reader_next(struct table_reader *reader, struct table_slice *slices, size_t capacity,
		      struct error *err);
/* Adds a finished slice to the totals for table_reader_notes and table_reader_progress. */
void table_reader_count(struct table_reader *reader, const struct table_slice *slice);
/* Sequential alternative to the slice functions: returns 1, 0 at the end, or -1. The record is
 * valid until the next call. */
int table_reader_record(struct table_reader *reader, struct record *record, struct error *err);
/* Appends a line for each kind of skipped or padded row that has not been reported yet. */
void table_reader_notes(struct table_reader *reader, struct buf *notes);
struct table_progress table_reader_progress(const struct table_reader *reader);
void table_reader_close(struct table_reader *reader); /* may be NULL */

#endif
