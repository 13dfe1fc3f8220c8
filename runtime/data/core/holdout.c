/* Random train/test split, for data without a test file. */
#include "runtime/data/core/holdout.h"

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "runtime/device/rng.h"

enum { CHUNK = 256, BUCKETS = 4096 };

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
	SCOPED_FREE bool *known = xcalloc(classes, sizeof(*known));

	for (size_t i = 0; i < count; i++)
		known[(size_t)labels[i]] |= !held[i];
	for (size_t i = 0; i < count; i++)
		if (!known[(size_t)labels[i]]) {
			known[(size_t)labels[i]] = true;
			held[i] = false;
		}
}

/* Each sample or group has its own random number, so that nearly all stay where they are if the
 * file grows. The numbers are computed again for each pass, instead of being stored. */
struct draws {
	struct rng rng;
	const uint32_t *groups;
	double chunk[CHUNK];
};

/* Call it for i = 0, 1, 2 and so on. */
static double next_draw(struct draws *draws, size_t i)
{
	if (draws->groups)
		return rng_uniform(&draws->rng, draws->groups[i]);
	if (i % CHUNK == 0)
		rng_uniforms(&draws->rng, i, draws->chunk, CHUNK);
	return draws->chunk[i % CHUNK];
}

/* Returns the draw at `rank` in ascending order: finds its bucket, and sorts only that. */
static double select_draw(struct draws *draws, size_t count, size_t rank, double *largest)
{
	SCOPED_FREE size_t *sizes = xcalloc(BUCKETS, sizeof(*sizes));
	size_t bucket = 0, found = 0;
	SCOPED_FREE double *members = NULL;

	*largest = 0;
	for (size_t i = 0; i < count; i++) {
		double draw = next_draw(draws, i);

		sizes[(size_t)(draw * BUCKETS)]++;
		*largest = draw > *largest ? draw : *largest;
	}
	while (rank >= sizes[bucket])
		rank -= sizes[bucket++];
	members = xcalloc(sizes[bucket], sizeof(*members));
	for (size_t i = 0; i < count; i++) {
		double draw = next_draw(draws, i);

		if ((size_t)(draw * BUCKETS) == bucket)
			members[found++] = draw;
	}
	numbers_sort(members, found);
	return members[rank];
}

bool *holdout_choose_groups(size_t count, double share, uint64_t seed, const uint32_t *groups)
{
	struct draws draws = { .rng = rng_make(seed, RNG_HOLDOUT, 0, 0), .groups = groups };
	size_t wanted = holdout_count(count, share);
	bool *held = xcalloc(count, sizeof(*held));
	double last, largest;

	if (wanted == 0)
		return held;
	last = select_draw(&draws, count, wanted - 1, &largest);
	for (size_t i = 0; i < count; i++) {
		double draw = next_draw(&draws, i);

		held[i] = draw <= last && draw < largest;
	}
	return held;
}

bool *holdout_choose(size_t count, double share, uint64_t seed, const float *labels, size_t classes)
{
	bool *held = holdout_choose_groups(count, share, seed, NULL);

	if (labels)
		keep_classes(held, count, labels, classes);
	return held;
}

void holdout_take(struct dataset *dataset, double share, uint64_t seed, enum data_part part)
{
	size_t kept = 0;
	SCOPED_FREE bool *held = NULL;

	if (share == 0)
		return;
	held = holdout_choose(dataset->count, share, seed, NULL, 0);
	dataset->rows = xcalloc(dataset->count, sizeof(*dataset->rows));
	for (size_t i = 0; i < dataset->count; i++) {
		if (held[i] != (part == DATA_TEST))
			continue;
		if (dataset->targets)
			dataset->targets[kept] = dataset->targets[i];
		dataset->rows[kept++] = (uint32_t)i;
	}
	dataset->count = kept;
}
