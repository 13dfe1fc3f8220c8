/* The parts of a rank that a decision of `--auto` sets. */
#include "runtime/worker/rank_choice.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/slice.h"
#include "runtime/job/job_auto.h"

static int take_shares(struct rank_choice *chosen, const size_t *shares, const struct job *job,
		       struct error *err)
{
	size_t world = (size_t)chosen->world.count, batch = job->params.batch, sum = 0;
	size_t most = job_changes_shares(job) ? job_rank_batch(job, world) : 0;

	chosen->share = xcalloc(world, sizeof(*chosen->share));
	for (size_t rank = 0; rank < world; sum += shares[rank++]) {
		if (shares[rank] == 0 || shares[rank] > most)
			return error_set(err,
					 "decision: rank %zu cannot take %zu samples of a batch",
					 rank, shares[rank]);
		chosen->share[rank] = (double)shares[rank] / (double)batch;
		if ((int)rank == chosen->world.index) {
			chosen->first = sum;
			chosen->count = shares[rank];
		}
	}
	return sum == batch ? 0
			    : error_set(err,
					"decision: the batch shares add up to %zu, but train.batch "
					"is %zu",
					sum, batch);
}

struct rank_choice *rank_choice_new(const struct choice *choice, const struct job *job,
				    const struct group *world, struct error *err)
{
	struct rank_choice *chosen = xcalloc(1, sizeof(*chosen));
	const char *settings = choice ? choice->settings : "sync=bsp compress=none";

	chosen->world = *world;
	if (job_changes_shares(job))
		chosen->first = slice_start(job->params.batch, (size_t)world->count,
					    (size_t)world->index, &chosen->count);
	if (job_chosen(&chosen->job, job, settings, err) < 0 ||
	    (choice && choice->shares && take_shares(chosen, choice->shares, job, err) < 0)) {
		rank_choice_free(chosen);
		return NULL;
	}
	if (!choice || choice->plan.schedule.world != world->count)
		return chosen;
	plan_copy(&chosen->plan, &choice->plan);
	if (choice_has_order(choice))
		group_reorder(&chosen->world, chosen->plan.schedule.phase[0].ranks);
	if (chosen->plan.kind == PLAN_HIERARCHICAL)
		chosen->world.parts = chosen->islands =
			coll_parts_new(&chosen->plan.schedule.phase[0]);
	return chosen;
}

void rank_choice_free(struct rank_choice *chosen)
{
	if (!chosen)
		return;
	job_chosen_release(&chosen->job);
	coll_parts_free(chosen->islands);
	plan_release(&chosen->plan);
	free(chosen->share);
	free(chosen);
}
