/*
 * Independent subnet training. All ranks together hold one replica of the model, so the strategy
 * has nothing to exchange; the backend in subnets.c communicates.
 */
#include <math.h>

#include "lib/base/buf.h"
#include "lib/config/setting.h"
#include "lib/plan/pattern.h"
#include "runtime/job/job.h"
#include "runtime/job/method.h"
#include "runtime/methods/ist/subnets.h"

static const struct opt options[] = {
	{ "period", OPT_COUNT, offsetof(struct ist_params, period), "20",
	  "steps between reassignments of the hidden units; also called local_steps", .min = 1,
	  .max = 1e9 },
	{ 0 }
};

static void ist_expand(struct settings *given)
{
	if (!settings_find(given, "sync.local_steps"))
		return;
	settings_remove(given, "sync.period");
	setting_rename(given, settings_find(given, "sync.local_steps"), "sync.period");
}

/*
 * Subnets scale their activations by the number of ranks n, which lowers the largest stable rate.
 * On Fashion-MNIST with 2 to 8 ranks, n lr / sqrt(1 - momentum) predicts the result of sgd: 0.6
 * trains well, and 1.3 loses accuracy or overflows.
 */
static void ist_advise(const struct job *job, const struct settings *resolved, size_t ranks,
		       struct buf *out)
{
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);
	double lr, momentum, limit;

	(void)resolved;
	if (ranks < 2 || !optimizer || !optimizer->velocity)
		return;
	lr = *(const double *)job->optimizer.params;
	momentum = optimizer->momentum(job->optimizer.params, false).keep;
	limit = sqrt(1 - momentum) / (double)ranks;
	if (lr > limit)
		buf_addf(out,
			 "on %zu ranks, training can diverge with learning rate %g and momentum "
			 "%g; set train.optimizer.lr=%.1g",
			 ranks, lr, momentum, 0.6 * limit);
}

static const struct method method = {
	.splits_model = true,
	.rules = { .expand = ist_expand,
		   .check_model = subnet_job_check_model,
		   .advise = ist_advise },
	.create = subnets_new,
	.memory = subnet_job_memory,
};

static void ist_pattern(const void *params, const struct sync_env *env, struct pattern *out)
{
	const struct ist_params *given = params;

	pattern_add_group(out, given->period, env->world->ranks, env->world->count);
}

const struct sync_strategy sync_ist = {
	.entry = { .name = "ist",
		   .summary = "independent subnet training: each rank trains a part of an MLP",
		   .options = options,
		   .params_size = sizeof(struct ist_params) },
	.payload = SYNC_PAYLOAD_RAW_GRADIENTS,
	.excludes = FEATURE(PRETRAINED) | FEATURE(ON_HOSTS) | FEATURE(GPU) |
		    FEATURE(MEASURED_SHARES) | FEATURES_PARALLEL | FEATURE(RANK_ORDER) |
		    FEATURE(PRIVATE) | FEATURE(PLANNED_ORDER) | FEATURE(ALLREDUCE) |
		    FEATURE(AUTO_SCHEME) | FEATURE(AUTO) | FEATURE(CORRUPTION) | FEATURE(ORPHANS),
	.alternative = "set sync.strategy=local_sgd",
	.replicated = true,
	.method = &method,
	.planning = { .pattern = ist_pattern },
};
