/* Encoder of numbers, categories and texts of a table as sparse rows of numbers. */
#include "runtime/data/table/cells.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "runtime/data/core/data.h"

static void cells_add_text(struct cells_code *code, char *text)
{
	size_t length;
	char *word;

	while ((word = code->next_word(&text, &length)))
		vocabulary_add(&code->texts, word, length);
}

struct cells_code cells_learn(const struct cells *train, size_t most_words)
{
	struct cells_code code = { .next_word = train->next_word,
				   .words = train->words,
				   .categories = xcalloc(train->words, sizeof(*code.categories)),
				   .first = xcalloc(train->words, sizeof(*code.first)),
				   .columns = train->numbers };

	for (size_t i = 0; i < train->count; i++)
		for (size_t j = 0; j < train->words; j++) {
			char *cell = train->word[i * train->words + j];

			if (train->kinds[j] == CELL_TEXT)
				cells_add_text(&code, cell);
			else
				vocabulary_add(&code.categories[j], cell, strlen(cell));
		}
	for (size_t j = 0; j < train->words; j++) {
		vocabulary_rank(&code.categories[j], SIZE_MAX);
		code.first[j] = code.columns;
		code.columns += code.categories[j].count;
	}
	vocabulary_rank(&code.texts, most_words);
	for (size_t j = 0; j < train->words; j++)
		if (train->kinds[j] == CELL_TEXT)
			code.first[j] = code.columns;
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

/* Rows encoded so far, with spare capacity. */
struct growing {
	struct sparse_rows *rows;
	size_t used, capacity;
};

static void cells_put(struct growing *out, size_t column, float value)
{
	if (out->used == out->capacity) {
		out->capacity = out->capacity ? 2 * out->capacity : 4096;
		out->rows->index =
			xrealloc(out->rows->index, out->capacity, sizeof(*out->rows->index));
		out->rows->value =
			xrealloc(out->rows->value, out->capacity, sizeof(*out->rows->value));
	}
	out->rows->index[out->used] = (uint32_t)column;
	out->rows->value[out->used++] = value;
}

static int cells_compare(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return (x > y) - (x < y);
}

/* Sorts the columns from `start` on, each with value 1, and merges equal ones into counts. */
static void count_words(struct growing *out, size_t start)
{
	uint32_t *index = out->rows->index;
	size_t kept = start;

	if (out->used == start)
		return;
	qsort(index + start, out->used - start, sizeof(*index), cells_compare);
	for (size_t i = start; i < out->used; i++) {
		if (i > start && index[i] == index[kept - 1]) {
			out->rows->value[kept - 1]++;
			continue;
		}
		index[kept] = index[i];
		out->rows->value[kept++] = 1;
	}
	out->used = kept;
}

static void put_words(struct growing *out, const struct cells_code *code, size_t first, char *text)
{
	size_t length;
	char *word;

	while ((word = code->next_word(&text, &length))) {
		uint32_t number = vocabulary_find(&code->texts, word, length);

		if (number != VOCABULARY_NONE)
			cells_put(out, first + number, 1);
	}
}

static void put_row(struct growing *out, const struct cells *cells, const struct cells_code *code,
		    size_t i)
{
	size_t start;

	for (size_t j = 0; j < cells->numbers; j++)
		if (cells->x[i * cells->numbers + j] != 0)
			cells_put(out, j, cells->x[i * cells->numbers + j]);
	for (size_t j = 0; j < cells->words; j++) {
		const char *cell = cells->word[i * cells->words + j];
		uint32_t number = vocabulary_find(&code->categories[j], cell, strlen(cell));

		if (number != VOCABULARY_NONE)
			cells_put(out, code->first[j] + number, 1);
	}
	start = out->used;
	for (size_t j = 0; j < cells->words; j++)
		if (cells->kinds[j] == CELL_TEXT)
			put_words(out, code, code->first[j], cells->word[i * cells->words + j]);
	count_words(out, start);
}

void cells_encode(const struct cells *cells, const struct cells_code *code,
		  struct sparse_rows *rows)
{
	struct growing out = { .rows = rows };

	*rows = (struct sparse_rows){ .start = xcalloc(cells->count + 1, sizeof(*rows->start)) };
	for (size_t i = 0; i < cells->count; i++) {
		put_row(&out, cells, code, i);
		rows->start[i + 1] = out.used;
	}
}
