/* Local search for a better order of the ranks. Its sequence of changes depends on the seed
 * alone. */
#include "lib/plan/plan_search.h"

#include <string.h>

#include "lib/base/draw.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/clock.h"

/* Smaller gains are ignored, as they are within rounding errors. */
static const double LEAST = 1e-9;

static void swap(int *order, int i, int j)
{
	int kept = order[i];

	order[i] = order[j];
	order[j] = kept;
}

static void plan_search_turn(int *order, int i, int j)
{
	for (; i < j; i++, j--)
		swap(order, i, j);
}

/* Moves the ranks at places i..j-1 behind those at j..k-1. */
static void plan_search_move(int *order, int i, int j, int k)
{
	plan_search_turn(order, i, j - 1);
	plan_search_turn(order, j, k - 1);
	plan_search_turn(order, i, k - 1);
}

/* Swaps two ranks, reverses a part of the ring, or moves a few ranks. */
static void change(const struct plan_search *search, int *order, uint64_t number)
{
	const struct draw draw = { .seed = search->seed, .stream = number };
	int world = search->world;
	int a = (int)draw_below(&draw, 0, world), b = (int)draw_below(&draw, 1, world);
	int i = a < b ? a : b, j = a < b ? b : a;
	uint64_t kind = search->ring ? draw_below(&draw, 2, 3) : 0;

	if (kind == 0) {
		swap(order, i, j);
	} else if (kind == 1) {
		plan_search_turn(order, i, j);
	} else if (i < j) {
		int length = 1 + (int)draw_below(&draw, 3, 3), most = j - i;

		length = length < most ? length : most;
		if (draw_below(&draw, 4, 2))
			plan_search_move(order, i, i + length, j + 1);
		else
			plan_search_move(order, i, j + 1 - length, j + 1);
	}
}

/* The search continues from equally good orders, but only a better one replaces the result. */
double plan_search_run(struct plan_search *search)
{
	int world = search->world, patience = 500 + (world < 64 ? 60 * world : 4000), tried = 0;
	size_t bytes = (size_t)world * sizeof(int);
	SCOPED_FREE int *now = xmalloc(bytes), *next = xmalloc(bytes);
	double best = search->seconds(search->arg, search->order);

	memcpy(now, search->order, bytes);
	for (uint64_t number = 0; world > 2 && tried < patience; number++, tried++) {
		double seconds;

		if (clock_now() >= search->deadline)
			break;
		memcpy(next, now, bytes);
		change(search, next, number);
		seconds = search->seconds(search->arg, next);
		if (seconds > best)
			continue;
		memcpy(now, next, bytes);
		if (seconds >= best * (1 - LEAST))
			continue;
		best = seconds;
		tried = 0;
		memcpy(search->order, next, bytes);
	}
	return best;
}
