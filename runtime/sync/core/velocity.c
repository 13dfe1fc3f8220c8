/* Quasi-global momentum: the optimizer's velocity follows the averages. */
#include "runtime/sync/core/velocity.h"

#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "runtime/device/cpu.h"
#include "runtime/sync/core/strategy.h"

/*
 * Fraction of the previous velocity to keep. The paper takes the optimizer's momentum, 0.9, which
 * begins slowly: in two epochs of Fashion-MNIST by label, 16 ranks of ds_sync reach 79 % with it,
 * 84 % with 0.5. With 0.3 averages pass for speed, and some runs diverge; so they do with 0.5 where
 * ranks do not wait for each other.
 */
static const float keeps_waiting = 0.5f, keeps_free = 0.8f;

/* A rare average moves the weights by the updates of many steps. As the velocity of one step, it
 * would make training diverge, so the velocity is limited to this multiple of the optimizer's. */
static const double FASTEST = 3;

struct velocity {
	struct sync_env env;
	float *from, *before; /* [count] weights and velocity at the start of the step */
	double rate;	      /* its learning rate */
	float keeps;
	bool begun;
};

double velocity_rates(const struct sync_env *env, size_t last, size_t steps)
{
	double sum = 0;

	for (size_t s = 0; s < steps && s <= last && env->velocity; s++)
		sum += env->rate(env->loss_arg, last - s);
	return sum;
}

/* A step changes the weights by -lr velocity. */
void velocity_follow(const struct sync_env *env, double rates, const float *from, const float *to)
{
	for (size_t i = 0; i < env->count && env->velocity; i++)
		env->velocity[i] = rates > 0 ? (from[i] - to[i]) / (float)rates : 0;
}

struct velocity *velocity_new(const struct sync_env *env, bool waits)
{
	struct velocity *velocity;

	if (!env->velocity || env->world->count == 1)
		return NULL;
	velocity = sync_own(env, xcalloc(1, sizeof(*velocity)));
	velocity->env = *env;
	velocity->keeps = waits ? keeps_waiting : keeps_free;
	velocity->from = sync_own(env, xaligned(env->count * sizeof(float)));
	velocity->before = sync_own(env, xaligned(env->count * sizeof(float)));
	return velocity;
}

void velocity_begin(struct velocity *velocity, size_t step, const float *weight)
{
	const struct sync_env *env;

	if (!velocity)
		return;
	env = &velocity->env;
	velocity->rate = velocity_rates(env, step, 1);
	memcpy(velocity->from, weight, env->count * sizeof(*weight));
	memcpy(velocity->before, env->velocity, env->count * sizeof(*weight));
	velocity->begun = true;
}

void velocity_end(struct velocity *velocity, const float *weight)
{
	float *now, keeps, share;
	double own, moved;

	if (!velocity || !velocity->begun)
		return;
	now = velocity->env.velocity;
	keeps = velocity->keeps;
	own = sqrt(cpu_sum_squares(now, velocity->env.count));
	velocity_follow(&velocity->env, velocity->rate, velocity->from, weight);
	moved = sqrt(cpu_sum_squares(now, velocity->env.count));
	share = (1 - keeps) * (moved > FASTEST * own ? (float)(FASTEST * own / moved) : 1);
	for (size_t i = 0; i < velocity->env.count; i++)
		now[i] = keeps * velocity->before[i] + share * now[i];
	velocity->begun = false;
}
