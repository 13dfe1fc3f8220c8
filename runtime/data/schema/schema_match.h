/* Matches the columns of a file to those of a schema. */
#ifndef DSTRAIN_RUNTIME_DATA_SCHEMA_SCHEMA_MATCH_H
#define DSTRAIN_RUNTIME_DATA_SCHEMA_SCHEMA_MATCH_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct column;
struct error;
struct schema_table;

/* The columns of a file, which a match gives their roles and units. All borrowed. */
struct schema_match {
	const struct schema_table *schema;
	const char *path;
	struct column *columns; /* [width] */
	size_t width;
};

/* For training and test files, which need the label. Matches by name, or by position if either side
 * has no header or `by_position` is set. */
int schema_match_samples(const struct schema_match *match, bool by_position, struct buf *notes,
			 struct error *err);
/* After a match by position: checks that the columns of a model have not moved. */
int schema_match_check_order(const struct schema_match *match, struct error *err);

/* For inference inputs, which need only the features. Matches by name, or by position if a column
 * has none. If the label column is present, omits it and sets *labelled. */
int schema_match_inputs(const struct schema_match *match, bool *labelled, struct error *err);
/* True if header[count] names every feature column. False if the schema has no column names. */
bool schema_match_header(const struct schema_table *schema, char *const *header, size_t count);

#endif
