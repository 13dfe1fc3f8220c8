/* Data loader of a rank: gathers batches, augments them, and prefetches the next batch during a
 * step. */
#include "runtime/data/core/loader.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/background.h"
#include "runtime/data/core/data.h"
#include "runtime/device/rng.h"

enum {
	TEST_SAMPLES = 256,  /* maximum size of a test batch */
	MUCH_WORK = 1 << 18, /* values of a batch from which a thread saves time */
	RESIDENT = 64 << 20, /* bytes of mapped test samples whose pages are kept */
};

struct loader {
	struct loader_env env;
	size_t most; /* maximum batch size of this rank */
	struct batch batch[2];
	uint32_t *index; /* [most], of test samples */
	float *spare;	 /* buffer for one sample */
	size_t region;	 /* position of the last test batch in its files, in units of RESIDENT */

	/* The prefetch thread reads `step` and `next`, which are constant during its job. */
	struct background *ahead; /* that thread, or NULL */
	size_t job;  /* the number of jobs that complete the prefetch; 0: nothing is prefetched */
	size_t step; /* of the prefetch */
	size_t next; /* index of the batch to fill; the other one is in use */
};

static const char *const prefetches[] = { "auto", "no", "yes", NULL };
static const char *const wheres[] = { "here", "hosts", NULL };

const struct opt loader_options[] = {
	{ "augment.crop", OPT_COUNT, offsetof(struct loader_params, augment.crop), "0",
	  "pad training images by this many pixels, then crop at random", .min = 0, .max = 1024 },
	{ "augment.flip", OPT_BOOL, offsetof(struct loader_params, augment.flip), "no",
	  "flip training images horizontally at random" },
	{ "drop_last", OPT_BOOL, offsetof(struct loader_params, drop_last), "no",
	  "drop the last, incomplete batch of an epoch", .was = "yes" },
	{ "prefetch", OPT_CHOICE, offsetof(struct loader_params, prefetch), "auto",
	  "load the next batch in the background; auto: when loading is slow",
	  .choices = prefetches },
	{ "where", OPT_CHOICE, offsetof(struct loader_params, where), "here",
	  "location of the files; here: copy them to the hosts; hosts: each host reads its own",
	  .choices = wheres },
	{ "min_count", OPT_COUNT, offsetof(struct loader_params, min_count), "5",
	  "with where: hosts, the fewest rows that a value must describe for a host to disclose it",
	  .min = 1, .max = 1e9 },
	{ 0 }
};

/* Augmentation is independent of the number of ranks. */
static void gather_augmented(struct loader *loader, const uint32_t *index,
			     const struct batch *batch)
{
	const struct dataset *train = loader->env.train;
	size_t features = shape_count(&train->shape);
	struct batch one = { .x = loader->spare, .targets = batch->targets, .count = 1 };

	for (size_t i = 0; i < batch->count; i++, one.targets += train->labels) {
		struct rng rng =
			rng_make(loader->env.seed, RNG_AUGMENT, batch->first + i, batch->step);

		dataset_gather(train, &index[i], &one);
		augment(&loader->env.params->augment, &rng, &train->shape, train->shift, one.x,
			batch->x + i * features);
	}
}

static void gather_step(struct loader *loader, struct batch *batch, size_t step)
{
	const uint32_t *index =
		shard_step(loader->env.shard, step, &batch->count, &batch->first, &batch->total);

	batch->step = step;
	batch->training = true;
	if (augment_wanted(&loader->env.params->augment))
		gather_augmented(loader, index, batch);
	else
		dataset_gather(loader->env.train, index, batch);
}

static int gather_ahead(void *arg, size_t number, struct error *err)
{
	struct loader *loader = arg;

	(void)number;
	(void)err;
	gather_step(loader, &loader->batch[loader->next], loader->step);
	return 0;
}

const struct batch *loader_step(struct loader *loader, size_t step)
{
	struct batch *batch = &loader->batch[loader->next];

	if (loader->job)
		background_wait(loader->ahead, loader->job, IGNORE_ERROR);
	if (!loader->job || loader->step != step)
		gather_step(loader, batch, step);
	if (loader->ahead) {
		loader->next = 1 - loader->next;
		loader->step = step + 1;
		loader->job = background_add(loader->ahead);
	}
	return batch;
}

void loader_share(struct loader *loader, size_t first, size_t count)
{
	if (loader->job)
		background_wait(loader->ahead, loader->job, IGNORE_ERROR);
	loader->job = 0; /* the prefetched batch has the old share */
	shard_share(loader->env.shard, first, count);
}

size_t loader_test_classes(const struct loader *loader)
{
	return loader->env.test->classes;
}

/* Held-out samples are spread over the training files, so a pass would map all their pages. */
static void limit_test_pages(struct loader *loader, size_t sample)
{
	const struct dataset *test = loader->env.test;
	size_t region = (test->rows ? test->rows[sample] : sample) * test->stride / RESIDENT;

	if (region != loader->region)
		dataset_forget(test);
	loader->region = region;
}

const struct batch *loader_test(struct loader *loader, size_t first, size_t most)
{
	struct batch *batch = &loader->batch[loader->ahead ? 1 - loader->next : 0];
	size_t limit = loader->most < TEST_SAMPLES ? loader->most : TEST_SAMPLES;

	batch->count = batch->total = most < limit ? most : limit;
	batch->first = first;
	batch->training = false;
	for (size_t i = 0; i < batch->count; i++)
		loader->index[i] = loader->env.test_rows ? loader->env.test_rows[first + i]
							 : (uint32_t)(first + i);
	if (batch->count)
		limit_test_pages(loader, loader->index[0]);
	dataset_gather(loader->env.test, loader->index, batch);
	return batch;
}

static void loader_allocate(struct loader *loader, struct batch *batch)
{
	const struct dataset *train = loader->env.train;

	if (train->sparse.start)
		batch->rows = xcalloc(loader->most, sizeof(*batch->rows));
	else
		batch->x = xaligned(loader->most * shape_count(&train->shape) * sizeof(float));
	batch->targets = xaligned(loader->most * train->labels * sizeof(float));
}

static bool is_worth_a_thread(const struct loader *loader)
{
	const struct loader_params *params = loader->env.params;
	const struct dataset *train = loader->env.train;

	if (params->prefetch != PREFETCH_AUTO)
		return params->prefetch == PREFETCH_YES;
	return !train->sparse.start && loader->most * shape_count(&train->shape) >= MUCH_WORK;
}

int loader_new(struct loader **out, const struct loader_env *env, struct error *err)
{
	struct loader *loader;

	if (augment_check(&env->params->augment, &env->train->shape, err) < 0)
		return -1;
	loader = *out = xcalloc(1, sizeof(*loader));
	loader->env = *env;
	loader->most = shard_most(env->shard);
	loader->index = xcalloc(loader->most, sizeof(*loader->index));
	loader->spare = xaligned(shape_count(&env->train->shape) * sizeof(float));
	/* Without a prefetch thread, loader_step gathers the batch itself. */
	if (is_worth_a_thread(loader))
		loader->ahead = background_new(gather_ahead, loader, IGNORE_ERROR);
	for (size_t i = 0; i < (loader->ahead ? 2 : 1); i++)
		loader_allocate(loader, &loader->batch[i]);
	return 0;
}

void loader_free(struct loader *loader)
{
	if (!loader)
		return;
	background_free(loader->ahead);
	for (size_t i = 0; i < ARRAY_SIZE(loader->batch); i++) {
		free(loader->batch[i].x);
		free(loader->batch[i].rows);
		free(loader->batch[i].targets);
	}
	free(loader->index);
	free(loader->spare);
	free(loader);
}
