/* Encoder of numbers, categories and texts of a table as sparse rows of numbers. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_CELLS_H
#define DSTRAIN_RUNTIME_DATA_TABLE_CELLS_H

#include <stddef.h>

#include "runtime/data/text/vocabulary.h"

struct sparse_rows;

enum cell_kind { CELL_NUMBER, CELL_LABEL, CELL_CATEGORY, CELL_TEXT, CELL_OMITTED };

/* As vocabulary_word. */
typedef char *cells_next_word(char **next, size_t *length);

struct cells {
	size_t count;		    /* rows */
	size_t numbers;		    /* a row */
	const float *x;		    /* [count][numbers] */
	size_t words;		    /* a row */
	char **word;		    /* [count][words]; texts are changed to lower case */
	enum cell_kind *kinds;	    /* [words]: CELL_CATEGORY or CELL_TEXT */
	cells_next_word *next_word; /* splits texts into words, for the training part */
};

/* Vocabularies of the training part. Zeroed is valid and empty. */
struct cells_code {
	cells_next_word *next_word;
	size_t words;		       /* a row */
	struct vocabulary *categories; /* [words], empty for texts */
	size_t *first;		       /* [words], first output column of each */
	struct vocabulary texts;       /* shared by all text columns */
	size_t columns;
};

/*
 * Learns the encoding. Output columns are the numbers, then a one-hot column for each distinct word
 * of each category column of `train`, then a count for each of its `most_words` most frequent words
 * of texts.
 */
struct cells_code cells_learn(const struct cells *train, size_t most_words);
/* Drops words that the training part does not have. The caller owns the arrays of *rows. */
void cells_encode(const struct cells *cells, const struct cells_code *code,
		  struct sparse_rows *rows);
void cells_code_release(struct cells_code *code);

#endif
