/* Options and properties of strategies that are known before training. */
#include "runtime/sync/core/strategy.h"

#include "lib/base/memory.h"
#include "lib/base/slice.h"

static const char *const orders[] = { "given", "planned", "auto", NULL };

const struct opt sync_options[] = {
	{ "allreduce", OPT_CHOICE, offsetof(struct sync_params, allreduce), "auto",
	  "allreduce algorithm", .choices = coll_algorithm_names },
	{ "order", OPT_CHOICE, offsetof(struct sync_params, order), "auto",
	  "ring order: by rank number, or as chosen by the planner; auto: the planned order "
	  "and algorithm, if the links are known and that is faster",
	  .choices = orders, .was = "given" },
	{ "bucket", OPT_BYTES, offsetof(struct sync_params, bucket_bytes), "1MiB",
	  "minimum size of a gradient bucket", .min = 1024, .max = 1e12 },
	{ "by_host", OPT_BOOL, offsetof(struct sync_params, by_host), "yes",
	  "if a script uses NCCL, the ranks of each host act as one replica" },
	{ "only", OPT_TEXTS, offsetof(struct sync_params, only), "",
	  "patterns of the tensors to synchronise; the others stay private to each rank" },
	{ 0 }
};

bool sync_adds_up(const struct sync_strategy *strategy)
{
	return strategy->replicated && !strategy->own_samples;
}

/* The copy follows the params in their block. */
void sync_resolve(struct part *strategy)
{
	const struct sync_strategy *declared = PART_AS(strategy, struct sync_strategy);
	size_t unit = sizeof(*declared), units;
	struct sync_strategy *copy;

	if (!declared || !declared->specialise)
		return;
	units = slice_pieces(declared->entry.params_size, unit);
	strategy->params = xrealloc(strategy->params, units + 1, unit);
	copy = (struct sync_strategy *)strategy->params + units;
	*copy = *declared;
	copy->specialise = NULL;
	declared->specialise(strategy->params, copy);
	strategy->entry = &copy->entry;
}

struct sync_memory sync_memory(const struct part *strategy, const struct sync_sizes *sizes)
{
	const struct sync_strategy *own = PART_AS(strategy, struct sync_strategy);
	struct sync_memory memory = { 0 };

	if (own->memory)
		memory = own->memory(strategy->params, sizes);
	memory.arrays += (double)sync_arrays_copies(own->arrays, strategy->params, sizes);
	if (sizes->ranks == 1)
		return (struct sync_memory){ .arrays = memory.arrays };
	if (own->replicated || own->chosen_by_plan)
		return memory;
	memory.arrays += 1; /* sync_mean */
	if (own->follows && sizes->velocity)
		memory.arrays += 2;
	else if (!own->weighs && sizes->uneven)
		memory.arrays += 1; /* the weights before a step */
	return memory;
}

bool sync_wants_groups(const struct part *strategy)
{
	const struct sync_planning *planning = &PART_AS(strategy, struct sync_strategy)->planning;

	return planning->wants_groups && planning->wants_groups(strategy->params);
}
