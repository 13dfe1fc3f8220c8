/* Every optimizer in the registry at work, with options of many kinds. */
#ifndef DSTRAIN_TESTS_SUPPORT_OPTIM_BENCH_H
#define DSTRAIN_TESTS_SUPPORT_OPTIM_BENCH_H

#include <string.h>

#include "runtime/model/model.h"
#include "runtime/optim/optim.h"
#include "tests/support/part.h"
#include "tests/support/unit.h"

enum { COUNT = 37 };

static const char *const quick[] = { "lr", "0.05", NULL };

/* Options that change what an optimizer does; all are tried with theirs by default too. */
static const struct {
	const char *optimizer, *options[9];
} variants[] = {
	{ "sgd", { "lr", "0.05", "momentum", "0.9" } },
	{ "sgd", { "lr", "0.05", "momentum", "0.9", "nesterov", "yes" } },
	{ "sgd", { "lr", "0.05", "momentum", "0.5", "weight_decay", "1e-3" } },
	{ "adam", { "lr", "0.05", "weight_decay", "1e-3" } },
	{ "sgd", { "lr", "0.05", "momentum", "0.9", "dampening", "0.3" } },
	{ "adamw", { "lr", "0.05", "weight_decay", "1e-3", "beta1", "0.8" } },
	{ "adagrad", { "lr", "0.05", "weight_decay", "1e-3", "lr_decay", "1e-4" } },
	{ "adagrad", { "lr", "0.05", "initial_accumulator", "0.1" } },
	{ "muon", { "lr", "0.05", "weight_decay", "1e-3", "momentum", "0" } },
	{ "lamb", { "lr", "0.05", "weight_decay", "1e-3" } },
};

struct bench {
	struct part optimizer, schedule;
	struct optim_params params;
	struct schedule_params schedule_params;
	struct tensor tensors[2];
	struct optim_env env;
	struct optim *optim;
	float weight[COUNT], grad[COUNT], target[COUNT];
};

static inline void bench_init(struct bench *b, const struct entry *entry,
			      const char *const *options)
{
	*b = (struct bench){ .optimizer = part_with(entry, options),
			     .schedule = part_default(&schedules, "cosine"),
			     .tensors = { { .shape = { .dim = { 5, 6 }, .rank = 2 },
					    .count = 30,
					    .hidden = true },
					  { .shape = { .dim = { 7 }, .rank = 1 },
					    .offset = 30,
					    .count = COUNT - 30 } } };
	b->env = (struct optim_env){ .optimizer = &b->optimizer,
				     .schedule = &b->schedule,
				     .params = &b->params,
				     .schedule_params = &b->schedule_params,
				     .tensors = b->tensors,
				     .tensor_count = ARRAY_SIZE(b->tensors),
				     .steps = 1000 };
	b->optim = optim_new(&b->env);
	fill(b->weight, COUNT, 1, 0);
	fill(b->target, COUNT, 2, 0);
}

static inline void bench_release(struct bench *b)
{
	optim_free(b->optim);
	part_release(&b->optimizer);
	part_release(&b->schedule);
}

typedef void visit(struct bench *bench);

static inline void visit_one(visit *check, const struct entry *entry, const char *const *options)
{
	struct bench b;

	bench_init(&b, entry, options);
	check(&b);
	bench_release(&b);
}

static inline void for_each_optimizer(visit *check)
{
	for (size_t i = 0; optimizers.entries[i]; i++)
		visit_one(check, optimizers.entries[i], quick);
	for (size_t i = 0; i < ARRAY_SIZE(variants); i++)
		visit_one(check, registry_find(&optimizers, variants[i].optimizer),
			  variants[i].options);
}

#endif
