/* Maps the numeric, categorical and text columns of a table to sparse features. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_CELLS_H
#define DSTRAIN_RUNTIME_DATA_TABLE_CELLS_H

#include <stddef.h>

#include "runtime/data/text/vocabulary.h"

enum cell_kind { CELL_NUMBER, CELL_LABEL, CELL_CATEGORY, CELL_TEXT, CELL_OMITTED };

/* Word splitter; see vocabulary_word. */
typedef char *cells_next_word(char **next, size_t *length);
cells_next_word *cells_splitter(size_t version); /* for a data.version */

/* Encoding learned from the training split. Zeroed is valid and empty. */
struct cells_code {
	size_t words;		       /* categorical and text columns */
	struct vocabulary *categories; /* [words]; empty for text columns */
	size_t *first;		       /* [words] first feature of each categorical column */
	struct vocabulary texts;       /* shared by all text columns; the last features */
	size_t columns;		       /* features */
};

/* Copies the `most` most frequent strings to an empty vocabulary, without those of count 0. */
void cells_rank(struct vocabulary *out, const struct vocabulary *counted, size_t most);
/*
 * Learns the encoding of a table from counted[words + 1]: the categories of each
 * column, then the words of all texts, with their counts in the training split. The features are
 * the `numbers` columns, then a one-hot feature for each category of each categorical column, then
 * a count for each of the `most_words` most frequent words of the text columns.
 */
struct cells_code cells_learn(const struct vocabulary *counted, size_t numbers, size_t words,
			      size_t most_words);
/* Sorts the feature indices of a row's words, and merges equal ones into counts in `value`. Returns
 * the number of distinct ones. */
size_t cells_count_words(uint32_t *index, float *value, size_t count);

void cells_code_release(struct cells_code *code);

#endif
