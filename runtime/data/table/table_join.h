/*
 * One host's share of a table whose columns are spread over several hosts, and whose rows are
 * matched by the column data.id. IDs are compared as text. The matched rows are ordered by ID,
 * which every host can do by itself.
 */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_TABLE_JOIN_H
#define DSTRAIN_RUNTIME_DATA_TABLE_TABLE_JOIN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;
struct frame;
struct table_params;
struct json;

/* Hexadecimal digits per row: the digest of its ID, then that of the ID's normalised form. */
enum { JOIN_EXACT = 32, JOIN_LOOSE = 16, JOIN_DIGITS = JOIN_EXACT + JOIN_LOOSE };

/* The arrays are indexed by enum data_part. The caller sets `key`, `matched` or `alone`. */
struct table_join {
	const char *key;	/* borrowed; requests `digests` in place of a summary */
	const char *matched[2]; /* borrowed; the rows of the files to use, see table_join_mark */
	bool alone;		/* use all rows, to check this table without the others */
	char *digests[2];	/* JOIN_DIGITS for each row of the files; NULL: no files */
	size_t dropped[2];	/* rows with missing values, which come last in `digests` */
	uint32_t *order[2];	/* the samples of each split in the order of their IDs */
	bool has_label;
	struct json *absent; /* the columns of data.categorical and data.omit that are not here */
	bool discreet;	     /* the last error quotes no data */
};

/* Adapts the params of a table format to the columns of this host, and makes it use `join`. Without
 * the label column, all targets are 0. The result must not be cached. */
int csv_join(void *params, struct table_join *join, struct error *err);

/* For csv_join: looks at the header of `path`. */
int table_join_open(struct table_join *join, struct table_params *params, const char *path,
		    struct error *err);
/* For a table without features: fails unless it has the labels. */
int table_join_check_empty(struct table_join *join, const char *path, struct error *err);
/* Drops the unmatched rows of the frame of a split, or computes their digests. Unless `test` is
 * NULL, moves `share` of the remaining rows there. */
int table_join_select(struct table_join *join, size_t part, struct frame *frame, struct frame *test,
		      double share, uint64_t seed, struct error *err);
void table_join_release(struct table_join *join);

/* A set of rows is a string with four rows per character. The caller frees it. */
char *table_join_no_rows(size_t rows);
void table_join_mark(char *set, size_t row);

#endif
