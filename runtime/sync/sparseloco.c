/*
 * Rounds of local training with sparse outer updates: Sarfi et al., "Communication efficient LLM
 * pre-training with SparseLoCo", arXiv 2508.15706, algorithm 1. Decayed error feedback takes the
 * place of DiLoCo's outer momentum. With a rank's change d of a round:
 *
 *	e = error_decay * e + d;  s = Q(topk(e));  e -= s
 *	model += outer_lr * mean(s)
 */
#include "runtime/sync/core/strategy.h"

#include "runtime/sync/rounds/streaming.h"

struct params {
	struct streaming_params stream;
	double outer_lr, error_decay;
};

#define ROW(field) offsetof(struct params, field)

static const struct opt options[] = {
	{ ROUND_PERIOD },
	{ STREAMING_FRAGMENTS },
	{ STREAMING_DELAY },
	{ STREAMING_ISLANDS },
	{ STREAMING_WARMUP },
	{ "outer_lr", OPT_REAL, ROW(outer_lr), "1.5", "factor on the mean of the sparse updates",
	  .min = 0, .max = 10 },
	{ "error_decay", OPT_REAL, ROW(error_decay), "0.95",
	  "fraction of the unsent change that is carried over to the next round", .min = 0,
	  .max = 1 },
	{ 0 }
};

static int sparseloco_init(void *memory, const void *params, const struct sync_env *env,
			   struct error *err)
{
	const struct params *given = params;
	struct streaming_rule rule = { .lr = given->outer_lr, .feedback = given->error_decay };

	return streaming_init(memory, &given->stream, &rule, env, err);
}

const struct sync_strategy sync_sparseloco = {
	.entry = { .name = "sparseloco",
		   .summary = "local SGD with sparse 2-bit outer updates",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.payload = SYNC_PAYLOAD_GROUP_DELTAS,
	.compress = (const char *const[]){ "scheme", "topk", "share", "0.03", "chunk", "4096",
					   "bits", "2", NULL },
	.own_samples = true,
	.in_slices = true,
	.weighs = true,
	.planning = { .advise = round_advise,
		      .check = streaming_check,
		      .wants_groups = streaming_wants_groups,
		      .pattern = streaming_pattern },
	.specialise = streaming_specialise,
	.init = sparseloco_init,
};
