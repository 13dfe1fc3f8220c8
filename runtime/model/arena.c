/* Memory planning: arrays with disjoint lifetimes share memory. */
#include "runtime/model/arena.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"

enum { LINE = 64, MANY = 1 << 14 };

static size_t rounded(size_t bytes)
{
	return slice_round_up(bytes, LINE);
}

/* The largest first, so that small ones fill the gaps; ties by lifetime. */
static int arena_compare(const void *a, const void *b)
{
	const struct arena_item *x = *(struct arena_item *const *)a;
	const struct arena_item *y = *(struct arena_item *const *)b;

	if (x->bytes != y->bytes)
		return x->bytes < y->bytes ? 1 : -1;
	return x->begin == y->begin ? (x > y) - (x < y) : x->begin > y->begin ? 1 : -1;
}

/* The lowest offset at which `item` overlaps no placed item with a common lifetime. */
static size_t lowest_place(struct arena_item *const *placed, size_t count,
			   const struct arena_item *item)
{
	size_t offset = 0, moved;

	do {
		moved = offset;
		for (size_t i = 0; i < count; i++) {
			const struct arena_item *other = placed[i];

			if (other->begin <= item->end && item->begin <= other->end &&
			    other->offset < offset + rounded(item->bytes) &&
			    offset < other->offset + rounded(other->bytes))
				offset = other->offset + rounded(other->bytes);
		}
	} while (offset != moved);
	return offset;
}

static size_t place_by_size(struct arena_item **items, size_t count)
{
	size_t total = 0;

	qsort(items, count, sizeof(struct arena_item *), arena_compare);
	for (size_t i = 0; i < count; i++) {
		size_t end;

		items[i]->offset = lowest_place(items, i, items[i]);
		end = items[i]->offset + rounded(items[i]->bytes);
		total = end > total ? end : total;
	}
	return total;
}

static int compare_begins(const void *a, const void *b)
{
	const struct arena_item *x = *(struct arena_item *const *)a;
	const struct arena_item *y = *(struct arena_item *const *)b;

	return x->begin == y->begin ? (x > y) - (x < y) : x->begin > y->begin ? 1 : -1;
}

static int compare_ends(const void *a, const void *b)
{
	const struct arena_item *x = *(struct arena_item *const *)a;
	const struct arena_item *y = *(struct arena_item *const *)b;

	return x->end == y->end ? (x > y) - (x < y) : x->end > y->end ? 1 : -1;
}

/* Free memory between the used pieces, and after the last one. */
struct gap {
	size_t begin, end;
};

struct gaps {
	struct gap *gaps; /* [count], by offset; the last is unbounded */
	size_t count;
};

/* First fit: fast where there are few gaps, and mostly the last ones change, as between successive
 * layers. */
static size_t take_gap(struct gaps *g, size_t bytes)
{
	size_t i = 0, begin;

	while (g->gaps[i].end - g->gaps[i].begin < bytes)
		i++;
	begin = g->gaps[i].begin;
	g->gaps[i].begin += bytes;
	if (g->gaps[i].begin == g->gaps[i].end)
		memmove(&g->gaps[i], &g->gaps[i + 1], (--g->count - i) * sizeof(*g->gaps));
	return begin;
}

static void give_back(struct gaps *g, size_t begin, size_t end)
{
	size_t i = g->count;

	while (i > 0 && g->gaps[i - 1].begin > begin)
		i--;
	if (i > 0 && g->gaps[i - 1].end == begin) {
		g->gaps[i - 1].end = end;
		if (g->gaps[i].begin != end)
			return;
		g->gaps[i - 1].end = g->gaps[i].end;
		memmove(&g->gaps[i], &g->gaps[i + 1], (--g->count - i) * sizeof(*g->gaps));
	} else if (g->gaps[i].begin == end) {
		g->gaps[i].begin = begin;
	} else {
		g->gaps = xgrow(g->gaps, g->count, sizeof(*g->gaps));
		memmove(&g->gaps[i + 1], &g->gaps[i], (g->count++ - i) * sizeof(*g->gaps));
		g->gaps[i] = (struct gap){ begin, end };
	}
}

/* Places very many items faster, by start of lifetime, but leaves more gaps. */
static size_t place_by_time(struct arena_item **items, size_t count)
{
	SCOPED_FREE struct arena_item **ending = xcalloc(count, sizeof(struct arena_item *));
	struct gaps free_ones = { xcalloc(1, sizeof(struct gap)), 1 };
	size_t total = 0, ended = 0;

	free_ones.gaps[0].end = SIZE_MAX;
	memcpy(ending, items, count * sizeof(struct arena_item *));
	qsort(items, count, sizeof(struct arena_item *), compare_begins);
	qsort(ending, count, sizeof(struct arena_item *), compare_ends);
	for (size_t i = 0; i < count; i++) {
		for (; ending[ended]->end < items[i]->begin; ended++)
			give_back(&free_ones, ending[ended]->offset,
				  ending[ended]->offset + rounded(ending[ended]->bytes));
		items[i]->offset = take_gap(&free_ones, rounded(items[i]->bytes));
		if (items[i]->offset + rounded(items[i]->bytes) > total)
			total = items[i]->offset + rounded(items[i]->bytes);
	}
	free(free_ones.gaps);
	return total;
}

size_t arena_place(struct arena_item *items, size_t count)
{
	SCOPED_FREE struct arena_item **real = xcalloc(count, sizeof(struct arena_item *));
	size_t found = 0;

	for (size_t i = 0; i < count; i++) {
		items[i].offset = 0;
		if (items[i].bytes > 0)
			real[found++] = &items[i];
	}
	return (found < MANY ? place_by_size : place_by_time)(real, found);
}
