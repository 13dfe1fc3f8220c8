/* The replicas that divide the optimizer state among them (parallel.shard). */
#include "runtime/train/shards.h"

#include <stdlib.h>

#include "lib/base/slice.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/train/activity.h"
#include "runtime/train/part_sums.h"

enum { GROUP = (1 << 13) + 8 }; /* an id that no other group has */

void shards_init(struct shards *shards, struct backend *backend, const struct backend_env *env)
{
	struct backend_layout *layout = &backend->layout;

	if (env->job->parallel.shard == PARALLEL_SHARD_NONE ||
	    env->position.count[AXIS_REPLICA] <= 1)
		return;
	shards->ranks = job_line(env->job, &env->position, AXIS_REPLICA);
	shards->group = (struct group){ .ranks = shards->ranks,
					.count = (int)env->world,
					.index = (int)env->rank,
					.id = GROUP };
	layout->sharded = true;
	layout->slot_first = slice_start(model_count(backend->model), env->world, env->rank,
					 &layout->slot_count);
	backend->velocity = NULL;
}

void shards_join(struct shards *shards, const struct backend_peers *peers, struct part_sums *sums)
{
	shards->group.cost = peers->world->cost;
	sums->shards = shards->ranks ? &shards->group : NULL;
}

int shards_gather(struct backend *backend, struct part_sums *sums, struct error *err)
{
	struct sync_range all = { .count = model_count(backend->model), .writes = true };
	struct activity_pause pause;
	int status;

	if (!sums->shards || all.count == 0)
		return 0;
	if (backend_lend(backend, &all, err) < 0)
		return -1;
	pause = activity_pause(sums->activity);
	status = coll_convert(sums->net, sums->shards, PLACEMENT_SPLIT, PLACEMENT_BROADCAST,
			      backend->weight, all.count, err);
	sums->waited_s += activity_resume(&pause);
	return status;
}

void shards_release(struct shards *shards)
{
	free(shards->ranks);
}
