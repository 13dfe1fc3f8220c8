/* The order in which a rank visits samples. */
#include <assert.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/slice.h"
#include "lib/config/setting.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/order.h"
#include "runtime/data/core/partition.h"
#include "runtime/data/core/pooled.h"
#include "runtime/device/rng.h"

struct shard {
	int rank, world;
	uint64_t seed;
	size_t first, share,
		total;	   /* this rank's part of a full batch: start, length; size of the batch */
	size_t steps;	   /* steps of an epoch */
	size_t last;	   /* size of the last batch */
	uint32_t *samples; /* [count] samples that this rank draws from; NULL: all */
	size_t count;
	size_t epoch, drawn; /* own samples drawn before `epoch` */
	size_t *sizes;	     /* [world] own samples of each rank; NULL: common samples */
	struct order order;
	size_t most;	/* maximum of `share` */
	uint32_t *step; /* [most] */
};

static const char *const shard_kinds[] = { "iid", "by_label", "classes", "dirichlet", NULL };

static const struct opt kind_options[] = { { "shard", OPT_CHOICE,
					     offsetof(struct shard_params, kind), "iid",
					     "how samples are split across ranks; {classes: COUNT} "
					     "and {dirichlet: ALPHA} give non-IID labels",
					     .choices = shard_kinds },
					   { 0 } };

static const char *const shuffles[] = { "auto", "full", "blocks", NULL };

static const struct opt shuffle_options[] = { { "shuffle", OPT_CHOICE,
						offsetof(struct shard_params, shuffle), "auto",
						"shuffle all samples, or blocks of them, which "
						"needs less memory; auto: blocks above 192 MiB",
						.choices = shuffles },
					      { 0 } };

/* "shard: dirichlet" takes the default; "shard: {dirichlet: 0.3}" requires a value. */
static void read_measure(struct settings *given, bool required, struct shard_params *params,
			 struct settings *resolved, struct problems *problems)
{
	const struct opt measures[][2] = {
		[SHARD_CLASSES] = { { "classes", OPT_COUNT, offsetof(struct shard_params, classes),
				      required ? NULL : "2", "number of classes per rank", .min = 1,
				      .max = 1e6 } },
		[SHARD_DIRICHLET] = { { "dirichlet", OPT_REAL, offsetof(struct shard_params, alpha),
					required ? NULL : "0.5",
					"Dirichlet concentration of the label distribution; lower "
					"is more skewed",
					.min = 1e-3, .max = 1e6 } },
	};

	opt_read(measures[params->kind], given, "data.shard", params, resolved, problems);
}

void shard_read(struct settings *given, struct shard_params *params, struct settings *resolved,
		struct problems *problems)
{
	const struct setting *whole = settings_find(given, "data.shard");

	*params = (struct shard_params){ 0 };
	opt_read(shuffle_options, given, "data", params, resolved, problems);
	if (settings_find(given, "data.shard.classes"))
		params->kind = SHARD_CLASSES;
	else if ((whole && whole->kind == SETTING_SECTION) ||
		 settings_find(given, "data.shard.dirichlet"))
		params->kind = SHARD_DIRICHLET;
	if (params->kind != SHARD_IID) {
		read_measure(given, true, params, resolved, problems);
		return;
	}
	opt_read(kind_options, given, "data", params, resolved, problems);
	if (params->kind >= SHARD_CLASSES) { /* the resolved settings are a valid recipe */
		settings_remove(resolved, "data.shard");
		read_measure(given, false, params, resolved, problems);
	}
}

static uint32_t *shuffled_part(size_t total, size_t first, size_t count, uint64_t seed)
{
	struct rng rng = rng_make(seed, RNG_SHARD, 0, 3);
	uint32_t *samples = xcalloc(total, sizeof(*samples));

	for (size_t i = 0; i < total; i++)
		samples[i] = (uint32_t)i;
	rng_shuffle(&rng, samples, total);
	memmove(samples, samples + first, count * sizeof(*samples));
	return xrealloc(samples, count, sizeof(*samples));
}

/* A part of the order in which the blocks are dealt to the ranks in turn. */
static uint32_t *dealt_part(size_t total, size_t first, size_t count, size_t block, size_t ranks)
{
	uint32_t *samples = xcalloc(count, sizeof(*samples));
	size_t at = 0;

	for (size_t rank = 0; rank < ranks; rank++)
		for (size_t start = rank * block; start < total; start += ranks * block)
			for (size_t i = start; i < start + block && i < total; i++, at++)
				if (at >= first && at < first + count)
					samples[at - first] = (uint32_t)i;
	return samples;
}

/* The ranks of a host split its samples. */
static void take_host_part(struct shard *shard, const struct dataset *dataset, size_t block)
{
	const struct pooled *pooled = dataset->pooled;
	size_t first = slice_start(dataset->count, pooled->host_ranks,
				   (size_t)shard->rank - pooled->host_first, &shard->count);

	shard->sizes = xcalloc((size_t)shard->world, sizeof(*shard->sizes));
	memcpy(shard->sizes, pooled->sizes, (size_t)shard->world * sizeof(*shard->sizes));
	if (!block)
		shard->samples = shuffled_part(dataset->count, first, shard->count, shard->seed);
	else if (pooled->host_ranks > 1)
		shard->samples =
			dealt_part(dataset->count, first, shard->count, block, pooled->host_ranks);
}

struct shard *shard_new(const struct shard_params *params, const struct dataset *dataset,
			size_t batch, int rank, int world, uint64_t seed)
{
	struct shard *shard = xcalloc(1, sizeof(*shard));
	size_t samples = dataset->pooled ? dataset->pooled->samples : dataset->count;
	size_t block = order_block(dataset, (enum shuffle)params->shuffle);

	assert(dataset->count > 0 && batch > 0 && rank < world);
	shard->rank = rank;
	shard->world = world;
	shard->seed = seed;
	shard->total = batch < samples ? batch : samples;
	shard->first = slice_start(shard->total, (size_t)world, (size_t)rank, &shard->share);
	shard->most = shard->share;
	shard->steps = shard_steps(samples, shard->total, false);
	shard->last = samples - (shard->steps - 1) * shard->total;
	if (params->kind == SHARD_IID || (params->kind == SHARD_HOSTS && !dataset->pooled)) {
		shard->count = dataset->count;
	} else if (dataset->pooled) {
		take_host_part(shard, dataset, block);
	} else {
		shard->sizes = xcalloc((size_t)world, sizeof(*shard->sizes));
		shard->samples = partition_of(params, dataset, rank, world, seed, shard->sizes);
		shard->count = shard->sizes[rank];
	}
	assert(shard->count > 0 || shard->share == 0);
	shard->order = (struct order){ .mapped = dataset->file_count ? dataset : NULL,
				       .samples = shard->samples,
				       .count = shard->count,
				       .block = block,
				       .seed = seed,
				       .stream = shard->sizes ? (uint64_t)rank + 1 : 0 };
	shard->step = xcalloc(shard->share, sizeof(*shard->step));
	return shard;
}

size_t shard_steps(size_t samples, size_t batch, bool drop_last)
{
	return drop_last ? samples / batch : slice_pieces(samples, batch);
}

void shard_drop_last(struct shard *shard)
{
	if (shard->last == shard->total)
		return;
	shard->last = shard->total;
	shard->steps--;
}

size_t shard_steps_per_epoch(const struct shard *shard)
{
	return shard->steps;
}

const size_t *shard_sizes(const struct shard *shard)
{
	return shard->sizes;
}

/* This rank's part of a batch of `batch` samples. The remainder goes to other ranks in every epoch,
 * in proportion to their shares, so that no rank's labels have more weight than others'. */
static size_t shard_part_of(const struct shard *shard, size_t epoch, size_t total, size_t *first)
{
	struct rng rng = rng_make(shard->seed, RNG_SHARD, epoch, 2);
	size_t phase = total < shard->total ? rng_below(&rng, 0, shard->total) : 0;

	*first = (shard->first * total + phase) / shard->total;
	return ((shard->first + shard->share) * total + phase) / shard->total - *first;
}

/* Number of samples that this rank has drawn before an epoch. */
static size_t drawn_before(struct shard *shard, size_t epoch)
{
	size_t first;

	if (epoch < shard->epoch)
		shard->epoch = shard->drawn = 0;
	for (; shard->epoch < epoch; shard->epoch++)
		shard->drawn += (shard->steps - 1) * shard->share +
				shard_part_of(shard, shard->epoch, shard->last, &first);
	return shard->drawn;
}

/* A rank with its own samples draws them endlessly, pass after pass. */
static void draw_own(struct shard *shard, size_t step, size_t count)
{
	size_t start =
		drawn_before(shard, step / shard->steps) + step % shard->steps * shard->share;

	for (size_t i = 0; i < count; i++)
		shard->step[i] = order_at(&shard->order, (start + i) / shard->count,
					  (start + i) % shard->count);
}

const uint32_t *shard_step(struct shard *shard, size_t step, size_t *count, size_t *first,
			   size_t *total)
{
	size_t epoch = step / shard->steps, of_epoch = step % shard->steps;

	*total = of_epoch + 1 < shard->steps ? shard->total : shard->last;
	*count = shard_part_of(shard, epoch, *total, first);
	if (shard->sizes) {
		draw_own(shard, step, *count);
		return shard->step;
	}
	for (size_t i = 0; i < *count; i++)
		shard->step[i] =
			order_at(&shard->order, epoch, of_epoch * shard->total + *first + i);
	return shard->step;
}

uint32_t *shard_fixed(const struct shard *shard, size_t *count, size_t *total)
{
	size_t stride = shard->sizes ? 1 : (size_t)shard->world;
	uint32_t *samples = xcalloc(shard->count / stride + 1, sizeof(*samples));

	*count = 0;
	for (size_t i = shard->sizes ? 0 : (size_t)shard->rank; i < shard->count; i += stride)
		samples[(*count)++] = shard->samples ? shard->samples[i] : (uint32_t)i;
	*total = shard->sizes ? 0 : shard->count;
	for (int rank = 0; shard->sizes && rank < shard->world; rank++)
		*total += shard->sizes[rank];
	return samples;
}

size_t shard_most(const struct shard *shard)
{
	return shard->most;
}

void shard_reserve(struct shard *shard, size_t most)
{
	shard->most = most;
	shard->step = xrealloc(shard->step, most, sizeof(*shard->step));
}

void shard_share(struct shard *shard, size_t first, size_t count)
{
	assert(count <= shard->most && first + count <= shard->total);
	shard->first = first;
	shard->share = count;
	shard->epoch = shard->drawn = 0;
}

void shard_free(struct shard *shard)
{
	if (!shard)
		return;
	free(shard->samples);
	free(shard->sizes);
	order_release(&shard->order);
	free(shard->step);
	free(shard);
}
