/* Encodes a row of a table as the inputs of a model, for both training and inference. */
#include "runtime/data/schema/cells.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "runtime/data/schema/schema_table.h"

void cells_split(char *text, const struct schema_table *schema, size_t version,
		 vocabulary_visit *visit, void *arg)
{
	char *(*next_word)(char **, size_t *) = version == 1  ? vocabulary_word_ascii
						: version < 4 ? vocabulary_word
							      : vocabulary_word_cjk;
	size_t length;

	if (schema->ngrams) {
		vocabulary_ngrams(text, schema->ngrams, visit, arg);
		return;
	}
	for (const char *word; (word = next_word(&text, &length));)
		visit(arg, word, length);
}

static int compare_indices(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return (x > y) - (x < y);
}

/* Sorts the indices of a row's words, and merges equal ones into counts in `value`. Returns the
 * number of distinct indices. */
static size_t count_words(uint32_t *index, float *value, size_t count)
{
	size_t kept = 0;

	qsort(index, count, sizeof(*index), compare_indices);
	for (size_t i = 0; i < count; i++) {
		if (i > 0 && index[i] == index[kept - 1]) {
			value[kept - 1]++;
			continue;
		}
		index[kept] = index[i];
		value[kept++] = 1;
	}
	return kept;
}

/* Sublinear term frequency and L2 normalisation, as in scikit-learn's TfidfVectorizer. */
static void normalise_counts(float *value, size_t count)
{
	double squares = 0;

	for (size_t i = 0; i < count; i++) {
		value[i] = (float)(1 + log(value[i]));
		squares += (double)value[i] * value[i];
	}
	for (size_t i = 0; i < count; i++)
		value[i] /= (float)sqrt(squares);
}

static float encode_number(const struct cells *cells, const struct schema_table *schema, size_t k)
{
	const struct scaling *scaling = &schema->scaling[k];
	double x = cells->numbers[k * cells->stride];

	return (float)(((isnan(x) ? scaling->missing : x) - scaling->shift) / scaling->scale);
}

/* Returns the number of values. */
static size_t encode_sparse(const struct cells *cells, const struct schema_table *schema,
			    uint32_t *index, float *value)
{
	size_t used = 0, plain;
	uint32_t first = (uint32_t)schema->numbers; /* input of the next vocabulary's ID 0 */

	for (size_t k = 0; k < schema->numbers; k++) {
		index[used] = (uint32_t)k;
		value[used] = encode_number(cells, schema, k);
		used += value[used] != 0;
	}
	for (size_t j = 0; j < schema->words; j++) {
		index[used] = first + cells->categories[j];
		value[used] = 1;
		used += cells->categories[j] != VOCABULARY_NONE;
		first += (uint32_t)schema->categories[j].count;
	}
	plain = used;
	for (size_t i = 0; i < cells->word_count; i++) {
		index[used] = first + cells->words[i];
		used += cells->words[i] != VOCABULARY_NONE;
	}
	if (used > plain)
		used = plain + count_words(index + plain, value + plain, used - plain);
	if (schema->normalises)
		normalise_counts(value + plain, used - plain);
	return used;
}

void cells_encode(const struct cells *cells, const struct schema_table *schema, struct buf *indices,
		  struct buf *values)
{
	size_t count = schema->numbers + schema->words + cells->word_count; /* at most */
	float *value = (void *)buf_reserve(values, count * sizeof(*value));

	if (schema->words) {
		uint32_t *index = (void *)buf_reserve(indices, count * sizeof(*index));

		count = encode_sparse(cells, schema, index, value);
		indices->length += count * sizeof(*index);
	} else {
		for (size_t k = 0; k < count; k++)
			value[k] = encode_number(cells, schema, k);
	}
	values->length += count * sizeof(*value);
}
