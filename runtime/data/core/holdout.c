/* Samples held out of the training data for evaluation, where there is no test part. */
#include "runtime/data/core/holdout.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "runtime/device/rng.h"

size_t holdout_count(size_t count, double share)
{
	size_t held = (size_t)(share * (double)count + 0.5);

	if (share == 0 || count < 2)
		return 0;
	if (held == 0)
		return 1;
	return held < count ? held : count - 1;
}

static void keep_classes(bool *held, size_t count, const float *labels, size_t classes)
{
	bool *known = xcalloc(classes, sizeof(*known));

	for (size_t i = 0; i < count; i++)
		known[(size_t)labels[i]] |= !held[i];
	for (size_t i = 0; i < count; i++)
		if (!known[(size_t)labels[i]]) {
			known[(size_t)labels[i]] = true;
			held[i] = false;
		}
	free(known);
}

/* Each sample has its own random number, so that nearly all stay where they are if the file
 * grows. */
bool *holdout_choose_groups(size_t count, double share, uint64_t seed, const uint32_t *groups)
{
	struct rng rng = rng_make(seed, RNG_HOLDOUT, 0, 0);
	size_t wanted = holdout_count(count, share);
	bool *held = xcalloc(count, sizeof(*held));
	double *draws, *sorted;

	if (wanted == 0)
		return held;
	draws = xcalloc(count, sizeof(*draws));
	sorted = xcalloc(count, sizeof(*sorted));
	rng_uniforms(&rng, 0, draws, count);
	for (size_t i = 0; i < count; i++)
		sorted[i] = draws[groups ? groups[i] : i];
	memcpy(draws, sorted, count * sizeof(*draws));
	numbers_sort(sorted, count);
	for (size_t i = 0; i < count; i++)
		held[i] = draws[i] <= sorted[wanted - 1] && draws[i] < sorted[count - 1];
	free(sorted);
	free(draws);
	return held;
}

bool *holdout_choose(size_t count, double share, uint64_t seed, const float *labels, size_t classes)
{
	bool *held = holdout_choose_groups(count, share, seed, NULL);

	if (labels)
		keep_classes(held, count, labels, classes);
	return held;
}

/* Moves a row to the place of an earlier one. */
static void move_row(struct sparse_rows *rows, size_t to, size_t from)
{
	size_t start = rows->start[from], count = rows->start[from + 1] - start;
	size_t place = rows->start[to];

	memmove(rows->index + place, rows->index + start, count * sizeof(*rows->index));
	memmove(rows->value + place, rows->value + start, count * sizeof(*rows->value));
	rows->start[to + 1] = place + count;
}

void holdout_keep(struct dataset *dataset, const bool *held, enum data_part part)
{
	bool sparse = dataset->sparse.start;
	size_t kept = 0;

	if (!sparse)
		dataset->rows = xcalloc(dataset->count, sizeof(*dataset->rows));
	for (size_t i = 0; i < dataset->count; i++) {
		if (held[i] != (part == DATA_TEST))
			continue;
		if (dataset->targets)
			dataset->targets[kept] = dataset->targets[i];
		if (sparse)
			move_row(&dataset->sparse, kept++, i);
		else
			dataset->rows[kept++] = (uint32_t)i;
	}
	dataset->count = kept;
}

void holdout_take(struct dataset *dataset, double share, uint64_t seed, enum data_part part)
{
	bool *held;

	if (share == 0)
		return;
	held = holdout_choose(dataset->count, share, seed, NULL, 0);
	holdout_keep(dataset, held, part);
	free(held);
}
