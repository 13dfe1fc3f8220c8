/* Every layer in the registry, with inputs and options of many kinds. */
#ifndef DSTRAIN_TESTS_SUPPORT_LAYER_TRIALS_H
#define DSTRAIN_TESTS_SUPPORT_LAYER_TRIALS_H

#include "runtime/model/model.h"
#include "tests/support/layer_bench.h"
#include "tests/support/unit.h"

static const struct {
	struct shape shape;
	bool words, sparse;
} inputs[] = {
	{ { .dim = { 1 }, .rank = 1 } },
	{ { .dim = { 7 }, .rank = 1 } },
	{ { .dim = { 3, 5 }, .rank = 2 } },
	{ { .dim = { 5, 4 }, .rank = 2 } },
	{ { .dim = { 2, 6 }, .rank = 2 } },
	{ { .dim = { 2, 3, 3 }, .rank = 3 } },
	{ { .dim = { 4, 6, 6 }, .rank = 3 } },
	{ { .dim = { 3, 9, 8 }, .rank = 3 } },
	{ { .dim = { 6 }, .rank = 1 }, .words = true },
	{ { .dim = { 1 }, .rank = 1 }, .words = true },
	{ { .dim = { BENCH_COLUMNS }, .rank = 1 }, .sparse = true },
	{ { .dim = { 5 }, .rank = 1 }, .sparse = true },
};

/* Called with a bench that was just made. */
typedef void visit(struct bench *bench);

/* Returns whether the layer takes such a trial. */
static inline bool try_layer(const struct trial *trial, visit *check)
{
	const struct layer *layer = (const struct layer *)trial->entry;
	struct error err = { "" };
	struct bench b;

	if ((trial->relu && !layer->takes_relu) || (trial->sparse && !layer->takes_sparse))
		return false;
	if (!bench_init(&b, trial, &err)) {
		assert_string_not_equal(err.text, "");
		return false;
	}
	/* A layer without tensors has no gradient but that by its input. */
	if (bench_has_gradient(&b) || b.plan.tensors)
		check(&b);
	bench_release(&b);
	return true;
}

/* All inputs with these options; returns how many the layer takes. */
static inline size_t try_inputs(const struct entry *entry, const char *const *options, size_t batch,
				visit *check)
{
	size_t taken = 0;

	for (size_t i = 0; i < ARRAY_SIZE(inputs); i++) {
		struct trial trial = { .entry = entry,
				       .options = options,
				       .input = inputs[i].shape,
				       .words = inputs[i].words,
				       .sparse = inputs[i].sparse,
				       .batch = batch,
				       .training = true };

		taken += try_layer(&trial, check);
		trial.relu = true;
		try_layer(&trial, check);
	}
	return taken;
}

static inline bool in_range(const struct opt *row, double value)
{
	return (row->min == 0 && row->max == 0) || (value >= row->min && value <= row->max);
}

/* One option at a time is not what it is by default. */
static inline void try_options(const struct entry *entry, visit *check)
{
	static const char *const counts[] = { "2", "3" };

	for (const struct opt *row = entry->options; row && row->key; row++) {
		const char *options[] = { row->key, NULL, NULL };

		for (size_t i = 0; i < 2 && row->type == OPT_COUNT; i++) {
			options[1] = counts[i];
			if (in_range(row, (double)i + 2))
				try_inputs(entry, options, 3, check);
		}
		for (size_t i = 0; row->type == OPT_CHOICE && row->choices[i]; i++) {
			options[1] = row->choices[i];
			try_inputs(entry, options, 3, check);
		}
		if (row->type == OPT_BOOL) {
			options[1] = strcmp(row->fallback, "no") == 0 ? "yes" : "no";
			try_inputs(entry, options, 3, check);
		}
	}
}

static inline void for_each_layer(visit *check)
{
	for (size_t e = 0; layers.entries[e]; e++) {
		try_inputs(layers.entries[e], NULL, 1, check);
		try_inputs(layers.entries[e], NULL, BENCH_BATCH, check);
		try_options(layers.entries[e], check);
	}
}

#endif
