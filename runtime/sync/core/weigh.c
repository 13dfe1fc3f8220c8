/* Weights ranks by their numbers of samples. */
#include "lib/base/memory.h"
#include "runtime/sync/core/sync.h"
#include "runtime/sync/core/sync_internal.h"

double sync_samples(const struct sync_env *env, int rank)
{
	if (env->samples)
		return (double)env->samples[rank];
	return env->share ? env->share[rank] : 1;
}

double sync_part(const struct sync_env *env, const struct group *group)
{
	double sum = 0;

	for (int i = 0; i < group->count; i++)
		sum += sync_samples(env, group->ranks[i]);
	return sync_samples(env, group->ranks[group->index]) * group->count / sum;
}

void sync_weigh(float *x, const float *from, float part, size_t count)
{
	for (size_t i = 0; i < count && part != 1; i++) {
		float begin = from ? from[i] : 0;

		x[i] = begin + part * (x[i] - begin);
	}
}

/*
 * All strategies minimise the mean loss over all samples. Where ranks have their own samples, means
 * over ranks are weighted by the number of these: in the gradients, where all ranks apply the same
 * or momentum is shared; in the strategy's averages, where it weights them itself; or else in each
 * step's update, whatever the optimizer computes it from.
 */
void sync_weigh_steps(struct sync *sync, const struct sync_env *env)
{
	const struct sync_strategy *strategy = sync->strategy;

	sync->env = *env;
	if (!strategy->replicated && !strategy->weighs && !sync->velocity &&
	    (env->share || sync_part(env, env->world) != 1))
		sync->before = xaligned(env->count * sizeof(*sync->before));
	sync_share(sync, env->share ? env->share[env->world->ranks[env->world->index]]
				    : 1 / (double)env->world->count);
}

void sync_share(struct sync *sync, double share)
{
	double scale = share > 0 ? 1 / share : 0; /* scales to the mean over this rank's samples */

	sync->part = sync_part(&sync->env, sync->world);
	if (sync->strategy->replicated ? sync->env.samples != NULL : sync->velocity != NULL)
		scale *= sync->part;
	if (!sync->strategy->own_samples)
		scale = sync->env.samples ? scale / sync->world->count : 1;
	sync->scale = (float)scale;
}
