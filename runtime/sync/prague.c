/*
 * Partial allreduce: a rank that finished a step joins a random group, and continues once all of
 * its members have finished theirs and averaged. Luo, He, Zhuo and Qian, "Prague: high-performance
 * heterogeneity-aware asynchronous decentralized training", ASPLOS 2020. A rank is in one group at
 * a time, so that groups have no conflicts and no deadlocks.
 *
 * A slow rank is not drawn into groups: it only joins those that it draws itself. Its lag is the
 * number of steps that others finish during one of its own, less one; each step as short as theirs
 * reduces it. The paper counts groups instead; then a rank that chance left out of a few is left
 * out of more, however fast it is.
 */
#include "runtime/sync/core/strategy.h"

#include "lib/base/numbers.h"
#include "lib/plan/pattern.h"
#include "runtime/sync/gossip/group_average.h"
#include "runtime/sync/gossip/prague_groups.h"

struct params {
	size_t group, lag;
};

static const struct opt options[] = {
	{ "group", OPT_COUNT, offsetof(struct params, group), "3", "ranks per group", .min = 2,
	  .max = 65535 },
	{ "lag", OPT_COUNT, offsetof(struct params, lag), "4",
	  "a rank that falls more than this many steps behind is left out of other ranks' groups",
	  .min = 1, .max = 1e9 },
	{ 0 }
};

static int prague_init(void *memory, const void *params, const struct sync_env *env,
		       struct error *err)
{
	const struct params *given = params;
	struct group_average **average = memory;
	struct prague_groups *groups = prague_groups_new(env, given->group, given->lag);
	int partners = (int)numbers_min(given->group, (size_t)env->world->count) - 1;

	(void)err;
	*average = group_average_new(env, &prague_rule, groups, partners);
	return 0;
}

static struct sync_memory prague_memory(const void *params, const struct sync_sizes *sizes)
{
	const struct params *given = params;
	double partners = (double)numbers_min(given->group, sizes->ranks) - 1;

	return (struct sync_memory){ .arrays = 1 + partners, .messages = 2 * partners };
}

static void prague_pattern(const void *params, const struct sync_env *env, struct pattern *out)
{
	const struct params *given = params;

	pattern_add_text(out, 0, "random groups of %zu ranks",
			 numbers_min(given->group, (size_t)env->world->count));
}

const struct sync_strategy sync_prague = {
	.entry = { .name = "prague",
		   .summary = "partial allreduce: averages in small random groups",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct group_average *),
	.payload = SYNC_PAYLOAD_RAW_WEIGHTS,
	.own_samples = true,
	.async = &group_average_async,
	.follows = true,
	.memory = prague_memory,
	.init = prague_init,
	.report = group_average_report,
	.serve = group_average_serve,
	.planning = { .pattern = prague_pattern },
};
