/* Streaming reader of inference inputs for a trained model. */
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
	struct dataset data; /* the valid samples, without targets, and warnings */
	size_t *bad;	     /* [bad_count] number of samples before each invalid record */
	size_t bad_count;
	char *why;	 /* error of the first invalid record; NULL: none */
	struct buf kept; /* see rows_env.keep */
	size_t *ends;	 /* [samples and invalid records] end of each record's text in `kept` */
	bool failed;	 /* reading failed after these records; see `err` */
	struct error err;
};

/* Format of the input columns copied to the output: "a,b," or "\"x\": \"a\", \"y\": \"b\", ". */
enum rows_keep { ROWS_KEEP_NOTHING, ROWS_KEEP_CSV, ROWS_KEEP_JSON };

/* All borrowed. */
struct rows_env {
	const char *path;	     /* "-": standard input */
	const struct json *schema;   /* from the model file */
	const struct dataset *about; /* from schema_describe */
	enum rows_keep keep;
	struct csv_writer *writer;	   /* writes the kept columns */
	const struct vocabulary *reserved; /* names that kept columns must not have */
	bool skips;			   /* skip invalid records instead of failing */
	struct thread_pool *pool;
};

/* The first member of each format's reader. */
struct rows_reader {
	/* Sets *rows to the next *count chunks, valid until the next call. Blocks only until some
	 * samples are available. Returns 0 at the end of the input, or 1 if more may follow. */
	int (*next)(struct rows_reader *reader, struct rows **rows, size_t *count,
		    struct error *err);
	void (*close)(struct rows_reader *reader); /* releases the format's own members */
	bool labelled;				   /* the input also has labels */
	struct buf names; /* for ROWS_KEEP_CSV: column names, formatted like a record */
};

/* A format has either `load` or `open`. */
struct rows_source {
	bool tables; /* records have columns: supports rows_env.keep */
	bool named;  /* records are files, whose names are always kept */
	/* Maps a whole file. Metadata that it does not set comes from rows_env.about. */
	int (*load)(const void *params, const char *path, struct dataset *out, bool *labelled,
		    struct error *err);
	int (*open)(const void *params, const struct rows_env *env, struct rows_reader **out,
		    struct error *err);
};

/* Sparse samples that are added one value at a time. Zeroed is valid and empty. */
struct sparse_builder {
	struct buf start, index, value;
};

/* The caller closes *out, even after a failure. */
int rows_open(const struct rows_source *source, const void *params, const struct rows_env *env,
	      struct rows_reader **out, struct error *err);
void rows_close(struct rows_reader *reader);
/* Records an invalid record after `samples` valid ones; rows->err holds the reason. */
void rows_add_bad(struct rows *rows, size_t samples);
void rows_copy_scaling(struct dataset *data, const struct dataset *about); /* of the channels */
void rows_release(struct rows *rows);

void sparse_builder_begin_row(struct sparse_builder *builder);
void sparse_builder_add(struct sparse_builder *builder, size_t index, float value);
/* Empties the builder. The caller owns the arrays. */
struct sparse_rows sparse_builder_take(struct sparse_builder *builder);

#endif
