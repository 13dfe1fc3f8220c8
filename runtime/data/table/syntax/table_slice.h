/* Consecutive whole records of a table. Threads can split different slices independently. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_TABLE_SLICE_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_TABLE_SLICE_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "runtime/data/schema/column.h"
#include "runtime/data/table/syntax/record.h"

struct error;
struct table_layout;

enum { TABLE_SLICE = 1 << 20 }; /* usual size in bytes; a single record may be longer */

/* Irregular rows, which are reported. */
enum table_event {
	TABLE_EMPTY,	   /* skipped: all values are missing */
	TABLE_EMPTY_INPUT, /* the same in an inference input, where it is kept */
	TABLE_COMMENT,	   /* skipped */
	TABLE_HEADER,	   /* skipped: repeats the header */
	TABLE_FOOTER,	   /* skipped */
	TABLE_SHORT,	   /* padded with empty fields */
	TABLE_SWALLOWED,   /* a quoted field seems to span several rows */
	TABLE_NEW_KEY,	   /* has a key that the first records lack, which is ignored */
	TABLE_EVENTS
};

struct table_tally {
	size_t count, line; /* line of the first */
};

/* Zeroed is valid and empty. */
struct table_slice {
	const struct table_layout *layout;
	struct buf text;
	size_t rows;  /* data rows returned so far */
	bool invalid; /* the last error concerns only the returned record, so reading can resume */
	struct table_tally events[TABLE_EVENTS];
	struct column_text new_key; /* of the first TABLE_NEW_KEY */
	/* private */
	struct record_reader reader;
	bool unnumbered;    /* the line numbers are unknown */
	bool last;	    /* ends where the file does */
	struct buf *stored; /* [stored_count] blocks of table_slice_store */
	size_t stored_count;
};

/* Replaces the contents with a copy of whole records that follow `lines` lines of the file. */
void table_slice_fill(struct table_slice *slice, const struct table_layout *layout,
		      const char *text, size_t length, size_t lines);
/* Splits the first rows, up to TABLE_AHEAD, into layout->first. The caller frees them with
 * records_free. */
void table_slice_first(struct table_slice *slice, struct table_layout *layout);
/*
 * Splits the next data row into exactly layout->width trimmed fields. The strings are writable, and
 * valid until the slice is refilled or released; the array is valid until the next call. Returns 1,
 * 0 at the end of the slice, or -1. Errors start with "FILE:LINE: ".
 */
int table_slice_next(struct table_slice *slice, struct record *record, struct error *err);
/* For syntaxes: returns a NUL-terminated copy that is valid as long as the fields are. */
char *table_slice_store(struct table_slice *slice, const char *text, size_t length);
void table_slice_event(struct table_slice *slice, enum table_event event); /* in the current row */
void table_slice_release(struct table_slice *slice);

#endif
