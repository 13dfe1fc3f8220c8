/* The parsed rows of a table, in blocks in a scratch file. Each field of a row is a double: a
 * number, or the ID of a string. The last field is the number of words in the row's texts. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_ROW_STORE_H
#define DSTRAIN_RUNTIME_DATA_TABLE_ROW_STORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"

struct cache_writer;
struct error;
struct spool;

enum { ROW_THREADS = 8 }; /* most threads of a pass; each holds a few MiB */

/* State that all files of one conversion share. */
struct table_conversion {
	struct cache_writer *writer;
	double done, total;    /* bytes of the source files */
	double expected;       /* bytes of scratch and output for the files read so far */
	size_t sample_bytes;   /* read only about this much of each file; 0: all */
	uint64_t string_bytes; /* memory of the distinct strings */
};

/* Consecutive rows in memory, by columns. Zeroed is valid and empty. */
struct row_block {
	size_t first; /* index of the first row in the store */
	size_t count, stride;
	double *values; /* [fields][stride] */
	size_t capacity;
	uint32_t *words; /* IDs of the words of all texts, row by row */
	size_t word_count, word_capacity;
};

/* Set `conversion`, `spool` and `fields`; zero the rest. */
struct row_store {
	struct table_conversion *conversion;
	struct spool *spool;
	size_t fields;
	size_t count;		   /* rows */
	struct row_extent *blocks; /* the owner frees it */
	size_t block_count;
};

/* A pass over the rows. Field i of its blocks is field `first` + i of the store. */
struct row_scan {
	size_t first, fields;
	bool words;		 /* also load the words; the fields must include the last one */
	const uint64_t *members; /* bit set of the rows to load; NULL: all */
	/* Optional. Runs in parallel, before `visit` on the same thread (below ROW_THREADS). */
	void (*prepare)(void *arg, const struct row_block *block, size_t thread);
	/* Runs on the blocks in order, one at a time. Returns 0, 1 to end the pass, or -1. */
	int (*visit)(void *arg, const struct row_block *block, size_t thread, struct error *err);
	void *arg;
};

struct row_loader {
	const struct row_extent *extent;
	struct row_block block;
	struct buf encodings, packed;
};

/* Reads one field row by row. Set the first three members; zero the rest. */
struct row_cursor {
	const struct row_store *store;
	struct row_scan scan; /* without functions */
	struct error *err;
	int status; /* -1 after a failure */
	size_t next_block, next_row;
	struct row_loader loader;
};

static inline bool row_is_member(const uint64_t *members, size_t row)
{
	return !members || members[row / 64] >> row % 64 & 1;
}

static inline double *row_field(const struct row_block *block, size_t field)
{
	return block->values + field * block->stride;
}

/* Empties the block, and reserves space for `rows` rows. */
void row_block_reset(struct row_block *block, size_t fields, size_t rows);
void row_block_reserve_words(struct row_block *block, size_t count);
void row_block_release(struct row_block *block);

/* Appends the stored form of fields [first, end) to `out`, which starts with a spare byte for each
 * field of the store. */
void row_block_pack(const struct row_block *block, size_t first, size_t end, struct buf *out);
/* Adds a block, given the stored form of all its fields. */
int row_store_add(struct row_store *store, const struct row_block *block, const struct buf *packed,
		  struct error *err);
int row_store_scan(const struct row_store *store, const struct row_scan *scan, struct error *err);
bool row_next(struct row_cursor *cursor, double *value); /* false at the end, or on failure */
void row_cursor_release(struct row_cursor *cursor);

#endif
