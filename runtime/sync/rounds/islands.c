/* Islands of ranks that sum their gradients exactly. */
#include "runtime/sync/rounds/islands.h"

#include "lib/base/memory.h"
#include "lib/plan/plan.h"
#include "lib/system/log.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/exchange.h"

enum { LEADERS = 4, BROADCASTS, GRADIENTS }; /* group ids */

const char *const islands_names[] = { "none", "hosts", "planned", NULL };

const struct partition *islands_planned(enum islands_kind kind, const struct sync_env *env)
{
	const struct plan *plan = env->plan;

	if (kind == ISLANDS_PLANNED && plan && (plan->kind == PLAN_HIERARCHICAL || plan->islands))
		return &plan->schedule.phase[0];
	return NULL;
}

static struct partition find_islands(enum islands_kind kind, const struct sync_env *env)
{
	const struct partition *planned = islands_planned(kind, env);
	struct partition partition;

	if (kind == ISLANDS_NONE)
		return partition_blocks(env->world->count, 1);
	if (planned) {
		partition_copy(&partition, planned);
		return partition;
	}
	if (kind == ISLANDS_PLANNED && env->world->index == 0)
		log_warn(
			"sync.islands: the plan has no groups of ranks, so each host is an island");
	group_by_host(&partition, env->world, env->net);
	return partition;
}

struct islands islands_new(enum islands_kind kind, const struct sync_env *env)
{
	const struct group *world = env->world;
	struct islands islands = { .partition = find_islands(kind, env), .leaders = *world };
	const int *at = islands.partition.ranks;
	struct group *own = &islands.own, *leaders = &islands.leaders;
	int *first;

	own->id = BROADCASTS;
	if (islands_planned(kind, env) && env->plan->inside.beta_s > 0) {
		struct coll_cost *inside = sync_own(env, xmalloc(sizeof(*inside)));

		*inside = cost_of_ranks(&env->plan->inside);
		own->cost = inside;
	}
	own->index = partition_group(&islands.partition, world->ranks[world->index], &own->ranks,
				     &own->count);
	first = sync_own(env, xcalloc((size_t)islands.partition.groups, sizeof(*first)));
	PARTITION_GROUPS (&islands.partition, g, at)
		first[g] = *at;
	if (islands.partition.groups < world->count) {
		*leaders = (struct group){ .ranks = first,
					   .count = islands.partition.groups,
					   .cost = world->cost };
		leaders->index = group_index(leaders, own->ranks[0]);
	}
	leaders->id = LEADERS;
	return islands;
}

double islands_part(const struct islands *islands, const struct sync_env *env)
{
	struct group member = *env->world;
	double sum = 0;

	for (int i = 0; i < islands->own.count; i++) {
		member.index = group_index(env->world, islands->own.ranks[i]);
		sum += sync_part(env, &member);
	}
	return sum * islands->leaders.count / env->world->count;
}

int islands_average(const struct islands *islands, const struct sync_env *env,
		    const struct buckets *batch, struct error *err)
{
	struct group island = islands->own;
	size_t start = buckets_start(batch);

	if (island.count == 1)
		return 0;
	island.id = GRADIENTS;
	cpu_scale(batch->block + start, (float)(sync_part(env, &island) / island.count),
		  buckets_end(batch) - start);
	return exchange_sum_exactly(env->exchange, &island, batch, err);
}

int islands_broadcast(const struct islands *islands, const struct sync_env *env, float *x,
		      size_t count, struct error *err)
{
	if (islands->own.count == 1 || count == 0)
		return 0;
	return coll_broadcast(env->net, &islands->own, 0, x, count * sizeof(*x), err);
}
