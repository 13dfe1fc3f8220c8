/* Converts Parquet and Arrow files to text in the cache, through Python's pyarrow. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_ARROW_FILE_H
#define DSTRAIN_RUNTIME_DATA_TEXT_ARROW_FILE_H

#include <stdbool.h>
#include <stddef.h>

struct cache_file;
struct error;
struct opt_texts;

enum arrow_form {
	ARROW_TABLE,   /* for typed_table.h */
	ARROW_SAMPLE,  /* likewise, but only some rows of a large file */
	ARROW_HEAD,    /* likewise, but only the first rows */
	ARROW_TEXT,    /* JSON Lines with the string columns */
	ARROW_RECORDS, /* JSON Lines with all columns, including lists and structs */
};

/* Returns the form for a sample of about this size. */
enum arrow_form arrow_sample_form(size_t bytes);
/* True for a regular file in the Parquet, Arrow file (Feather) or Arrow stream format. */
bool arrow_file_is(const char *path);
/* Opens the converted file, or sets *out to NULL if `path` has another format. */
int arrow_file_open(struct cache_file **out, const char *path, enum arrow_form form,
		    struct error *err);
/* Converts those of `paths` that are not cached yet with one interpreter, which is much faster for
 * many files than arrow_file_open alone. */
int arrow_file_convert(const struct opt_texts *paths, enum arrow_form form, struct error *err);
/* For data_format.prepare: like arrow_file_open, for one of the files in paths[2]. */
int arrow_file_prepare(struct cache_file **out, const char *path, const struct opt_texts *paths,
		       enum arrow_form form, struct error *err);

#endif
