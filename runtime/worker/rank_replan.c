/* Prepares a rank to plan again during the run. */
#include "runtime/worker/rank_replan.h"

#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/rank_plan.h"
#include "runtime/backend/calibrate.h"
#include "runtime/job/backend.h"
#include "runtime/job/job_plan.h"
#include "runtime/train/loop_state.h"
#include "runtime/train/replan.h"
#include "runtime/transport/emulate.h"
#include "runtime/worker/rank.h"

static void describe_job(const struct replan *replan, struct plan_env *env)
{
	const struct backend *backend = replan->loop->backend;
	const struct job *job = replan->job;

	job_plan_inputs(job, backend->model, env);
	if (backend->outline)
		job_plan_outline(backend->outline, env);
	env->islands &= job->sync_params.order == SYNC_ORDER_AUTO; /* see job_replan_steps */
	calibrate_buckets(env, job, backend->model);
	calibrate_codec(&env->codec, job, backend->model, replan->loop->steps, replan->ranks_here);
}

/* The ranks of a host are consecutive. `emulator` may be NULL. */
static void list_hosts(struct rank_plan *out, const struct rank_env *env,
		       const struct emulator *emulator)
{
	SCOPED_FREE const char **names = xcalloc(env->plan->world, sizeof(*names));
	int hosts = 0;

	out->world = (int)env->plan->world;
	out->host_of = xcalloc(env->plan->world, sizeof(*out->host_of));
	for (int rank = 0; rank < out->world; rank++) {
		const char *name = emulator ? emulator_host(emulator, rank) : env->peers[rank].host;

		if (hosts == 0 || strcmp(name, names[hosts - 1]) != 0)
			names[hosts++] = name;
		out->host_of[rank] = hosts - 1;
	}
	links_init(&out->links, names, (size_t)hosts);
}

bool rank_replan_init(struct replan *out, struct rank_plan *current, const struct rank *rank,
		      struct loop *loop)
{
	const struct rank_env *env = rank->env;
	const struct emulator *emulator = env->hub ? net_hub_emulator(env->hub) : NULL;
	const struct rank_plan *given = env->rank_plan;

	if (env->plan->world < 3 || (emulator && !emulator_has_changes(emulator)))
		return false;
	if (job_replan_steps(env->job, given ? &given->plan : &current->plan) == 0)
		return false;
	list_hosts(current, env, emulator);
	if (current->links.hosts < 2 || (given && given->links.hosts != current->links.hosts))
		return false;
	if (given) {
		plan_copy(&current->plan, &given->plan);
		links_release(&current->links);
		links_copy(&current->links, &given->links);
	}
	*out = (struct replan){ .loop = loop,
				.job = env->job,
				.current = current,
				.describe = describe_job,
				.ranks_here = rank_count_local(rank, env->plan->world) };
	return true;
}
