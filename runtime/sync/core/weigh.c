/* Weights ranks by their numbers of samples. */
#include "runtime/sync/core/strategy.h"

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
