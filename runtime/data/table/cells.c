/* Maps the numeric, categorical and text columns of a table to sparse features. */
#include "runtime/data/table/cells.h"

#include <stdint.h>
#include <stdlib.h>

#include "lib/base/memory.h"

void cells_rank(struct vocabulary *out, const struct vocabulary *counted, size_t most)
{
	for (size_t i = 0; i < counted->count; i++) {
		const struct word *word = &counted->words[i];

		if (word->times == 0)
			continue;
		vocabulary_add(out, word->text, word->length);
		out->words[out->count - 1].times = word->times;
	}
	vocabulary_rank(out, most);
}

cells_next_word *cells_splitter(size_t version)
{
	return version == 1  ? vocabulary_word_ascii
	       : version < 4 ? vocabulary_word
			     : vocabulary_word_cjk;
}

struct cells_code cells_learn(const struct vocabulary *counted, size_t numbers, size_t words,
			      size_t most_words)
{
	struct cells_code code = { .words = words,
				   .categories = xcalloc(words, sizeof(*code.categories)),
				   .first = xcalloc(words, sizeof(*code.first)),
				   .columns = numbers };

	for (size_t j = 0; j < words; j++) {
		cells_rank(&code.categories[j], &counted[j], SIZE_MAX);
		code.first[j] = code.columns;
		code.columns += code.categories[j].count;
	}
	cells_rank(&code.texts, &counted[words], most_words);
	code.columns += code.texts.count;
	return code;
}

void cells_code_release(struct cells_code *code)
{
	for (size_t j = 0; j < code->words; j++)
		vocabulary_release(&code->categories[j]);
	vocabulary_release(&code->texts);
	free(code->categories);
	free(code->first);
	*code = (struct cells_code){ 0 };
}

static int cells_compare(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return (x > y) - (x < y);
}

size_t cells_count_words(uint32_t *index, float *value, size_t count)
{
	size_t kept = 0;

	qsort(index, count, sizeof(*index), cells_compare);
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
