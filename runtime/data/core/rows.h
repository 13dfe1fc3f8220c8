/* New samples for a trained model, read as they come. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_ROWS_H
#define DSTRAIN_RUNTIME_DATA_CORE_ROWS_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "runtime/data/core/data.h"

struct csv_writer;
struct json;
struct thread_pool;
struct vocabulary;

/* Consecutive records of the input. */
struct rows {
	struct dataset data; /* samples of the valid ones, without targets; notes */
	size_t *bad;	     /* [bad_count] number of samples before each invalid record */
	size_t bad_count;
	char *why;	 /* the first of them is invalid; NULL: there is none */
	struct buf kept; /* see rows_env.keep */
	size_t *ends;	 /* [samples and invalid records] end of each record's text in `kept` */
	bool failed;	 /* reading ends behind these records, as `err` says */
	struct error err;
};

/* Copies of the records' own columns: "a,b," or "\"x\": \"a\", \"y\": \"b\", ". */
enum rows_keep { ROWS_KEEP_NOTHING, ROWS_KEEP_CSV, ROWS_KEEP_JSON };

/* All borrowed. */
struct rows_env {
	const char *path;	     /* "-": standard input */
	const struct json *schema;   /* of the model's file */
	const struct dataset *about; /* from schema_describe */
	enum rows_keep keep;
	struct csv_writer *writer;	   /* writes the kept columns */
	const struct vocabulary *reserved; /* names that kept columns must not have */
	bool skips;			   /* continues after invalid records */
	struct thread_pool *pool;
};

/* The first member of each format's reader. */
struct rows_reader {
	bool labelled;	  /* the input has labels, too */
	struct buf names; /* for ROWS_KEEP_CSV: names of the columns, as in a record's text */
};

/* Reads a whole file: sets what a training set has, or less; the rest comes from rows_env.about. */
typedef int rows_load(const void *params, const char *path, struct dataset *out, bool *labelled,
		      struct error *err);

struct rows_source {
	bool tables;	 /* records have columns: supports rows_env.keep */
	rows_load *load; /* for ROWS_OF_FILES */
	/* *out is NULL, or to be closed, after failure. */
	int (*open)(const struct rows_source *source, const void *params,
		    const struct rows_env *env, struct rows_reader **out, struct error *err);
	/* Sets *rows to the next *count parts, valid until the next call. Waits until there are
	 * samples, but for no more. 0: the input has ended; 1: it may go on. */
	int (*next)(struct rows_reader *reader, struct rows **rows, size_t *count,
		    struct error *err);
	void (*close)(struct rows_reader *reader);
};

void rows_release(struct rows *rows);
/* Adds an invalid record behind `samples` valid ones; rows->err says why it is. */
void rows_add_bad(struct rows *rows, size_t samples);

/* The source of a format whose files are mapped: all samples are one part. */
#define ROWS_OF_FILES(function)                                                     \
	{                                                                           \
		.load = (function), .open = rows_open_file, .next = rows_next_file, \
		.close = rows_close_file                                            \
	}
int rows_open_file(const struct rows_source *source, const void *params, const struct rows_env *env,
		   struct rows_reader **out, struct error *err);
int rows_next_file(struct rows_reader *reader, struct rows **rows, size_t *count,
		   struct error *err);
void rows_close_file(struct rows_reader *reader); /* may be NULL */

#endif
