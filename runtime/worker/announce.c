/* Announces the model that a command has built, and receives the plan that is chosen for it. */
#include "runtime/worker/announce.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/job/job_read.h"
#include "runtime/worker/rank.h"

#define LOOK_S 0.01 /* interval of looking for the answer, and for the end of the view */

/* The original job has this host's paths, which the final recipe lacks. */
static void combine_jobs(struct announcement *announcement)
{
	const struct job *chosen = &announcement->chosen;
	struct job *job = &announcement->job;

	job->sync = chosen->sync;
	job->sync_params = chosen->sync_params;
	job->compressor = chosen->compressor;
	job->compress_rules = chosen->compress_rules;
	job->exchange_params = chosen->exchange_params;
}

int announce_take(struct announcement *announcement, const struct control_frame *frame, int world,
		  struct error *err)
{
	struct wire wire = wire_reader(frame->payload, frame->length);
	SCOPED_FREE char *recipe = wire_get_text(&wire);
	SCOPED_FREE char *plan = wire_get_text(&wire);

	if (wire.failed || wire.left || announcement->settled)
		return error_set(err, "received an invalid communication plan (protocol error)");
	if (job_parse(&announcement->chosen, recipe, err) < 0 ||
	    (plan[0] && rank_plan_parse(&announcement->plan, plan, world, err) < 0))
		return -1;
	combine_jobs(announcement);
	announcement->settled = true;
	return 0;
}

int rank_announce(struct rank *rank, const char *outline, const struct job **job,
		  const struct rank_plan **plan, struct error *err)
{
	const struct rank_env *env = rank->env;
	const struct announcement *announcement = env->announcement;

	outbox_send_text(env->outbox, CONTROL_OUTLINE, rank->rank, outline);
	if (strcmp(env->plan->plan, CONTROL_PLAN_PENDING) != 0) {
		*job = env->job;
		*plan = env->rank_plan;
		return 0;
	}
	while (!announcement->settled) {
		if (gate_closes(&rank->gate) && gate_leaves(&rank->gate))
			return error_peer(err, "another rank failed before the plan was chosen");
		clock_sleep(LOOK_S);
	}
	*job = &announcement->job;
	*plan = announcement->plan.world ? &announcement->plan : NULL;
	return 0;
}
