/* Encodes a row of a table as the inputs of a model, for both training and inference. */
#ifndef DSTRAIN_RUNTIME_DATA_SCHEMA_CELLS_H
#define DSTRAIN_RUNTIME_DATA_SCHEMA_CELLS_H

#include <stddef.h>
#include <stdint.h>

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

/* Word splitter; see vocabulary_word. */
typedef char *cells_next_word(char **next, size_t *length);
cells_next_word *cells_splitter(size_t version); /* for a data.version */

/* Appends the inputs to `values`, as floats. If the schema has word columns, the row is sparse:
 * zeros are left out, and the index of each value is appended to `indices`, as a uint32_t. */
void cells_encode(const struct cells *cells, const struct schema_table *schema, struct buf *indices,
		  struct buf *values);

#endif
