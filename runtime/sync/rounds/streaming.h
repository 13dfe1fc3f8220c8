/*
 * Streaming rounds: Douillard et al., "Streaming DiLoCo with overlapping communication", arXiv
 * 2501.18512. The weights are divided into fragments, which are averaged in turn, each once per
 * period. An average runs in the background, and is merged `delay` steps after it was sent. Unlike
 * in the paper, the merge keeps all progress made since then:
 *
 *	weight = model + (weight - sent)
 *
 * The first period may follow a warm-up, in which all ranks form one island.
 */
#ifndef DSTRAIN_RUNTIME_SYNC_ROUNDS_STREAMING_H
#define DSTRAIN_RUNTIME_SYNC_ROUNDS_STREAMING_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/sync/core/strategy.h"
#include "runtime/sync/rounds/islands.h"
#include "runtime/sync/rounds/round.h"

/* Must be the first member of a strategy's params. */
struct streaming_params {
	struct round_params round;
	size_t fragments, delay, warmup;
	int islands; /* enum islands_kind */
};

#define STREAMING_FRAGMENTS                                                             \
	"fragments", OPT_COUNT, offsetof(struct streaming_params, fragments), "1",      \
		"parts of the model that are averaged in turn, spread over the period", \
		.min = 1, .max = 65536
#define STREAMING_DELAY                                                                  \
	"delay", OPT_COUNT, offsetof(struct streaming_params, delay), "0",               \
		"steps for which an average runs in the background; at most the period", \
		.min = 0, .max = 1e9
#define STREAMING_ISLANDS                                                          \
	"islands", OPT_CHOICE, offsetof(struct streaming_params, islands), "none", \
		"groups of ranks that sum their gradients exactly in every step",  \
		.choices = islands_names
#define STREAMING_WARMUP                                                                         \
	"warmup", OPT_COUNT, offsetof(struct streaming_params, warmup), "0",                     \
		"initial steps in which all ranks average their gradients, without compression", \
		.min = 0, .max = 1e12

/* The outer optimizer (see diloco.c), and the treatment of compression errors. */
struct streaming_rule {
	double lr, momentum;
	double feedback;  /* fraction of a rank's error that is added to its next difference */
	bool keeps_error; /* the error stays in the rank's weights instead */
};

/* Returns true if the options need more than a blocking average of the whole model. */
bool streaming_is_wanted(const struct streaming_params *params);
/* Replaces the state and all hooks except init, which must call streaming_init. */
void streaming_specialise(const void *params, struct sync_strategy *strategy);
extern const struct sync_array streaming_momentum_arrays[]; /* for a rule with momentum */
int streaming_init(void *state, const struct streaming_params *params,
		   const struct streaming_rule *rule, const struct sync_env *env,
		   struct error *err);

/* Callbacks of struct sync_planning. */
int streaming_check(const void *params, struct error *err);
bool streaming_wants_groups(const void *params);
void streaming_pattern(const void *params, const struct sync_env *env, struct pattern *out);

#endif
