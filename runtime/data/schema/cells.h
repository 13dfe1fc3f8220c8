/* Encodes a row of a table as the inputs of a model, for both training and inference. */
#ifndef DSTRAIN_RUNTIME_DATA_SCHEMA_CELLS_H
#define DSTRAIN_RUNTIME_DATA_SCHEMA_CELLS_H

#include <stddef.h>
#include <stdint.h>

#include "runtime/data/text/vocabulary.h"

struct buf;
struct schema_table;

/* The parsed feature columns of a row, by slot. Strings are IDs in the vocabularies of the schema,
 * or VOCABULARY_NONE. */
struct cells {
	const double *numbers; /* [schema.numbers], `stride` apart; NAN: missing */
	size_t stride;
	const uint32_t *categories; /* [schema.words]; VOCABULARY_NONE for text columns */
	const uint32_t *words;	    /* [word_count] of all texts */
	size_t word_count;
};

/* Visits the words or n-grams of a text, by the rules of a data.version. May change the text. */
void cells_split(char *text, const struct schema_table *schema, size_t version,
		 vocabulary_visit *visit, void *arg);

/* Appends the inputs to `values`, as floats. If the schema has word columns, the row is sparse:
 * zeros are left out, and the index of each value is appended to `indices`, as a uint32_t. */
void cells_encode(const struct cells *cells, const struct schema_table *schema, struct buf *indices,
		  struct buf *values);

#endif
