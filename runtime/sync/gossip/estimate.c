/* Compressed gossip: sends and receives compressed differences. */
#include "runtime/sync/gossip/estimate.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "runtime/device/cpu.h"

enum { ANEW = 1024 }; /* steps between uncompressed messages */

struct estimate estimate_new(const struct sync_env *env, struct mixing mixing, double gamma)
{
	size_t bytes = env->count * sizeof(float);

	return (struct estimate){ .env = *env,
				  .mixing = mixing,
				  .gamma = gamma_new(gamma, env->world->count),
				  .known = xaligned(bytes),
				  .heard = xaligned(bytes),
				  .change = xaligned(bytes) };
}

void estimate_release(struct estimate *estimate)
{
	mixing_release(&estimate->mixing);
	free(estimate->known);
	free(estimate->heard);
	free(estimate->change);
}

double estimate_subtract(struct estimate *estimate, const float *a, const float *b)
{
	memcpy(estimate->change, a, estimate->env.count * sizeof(*a));
	cpu_axpy(estimate->change, -1, b, estimate->env.count);
	return cpu_sum_squares(estimate->change, estimate->env.count);
}

int estimate_exchange(struct estimate *estimate, size_t step, const float *x, bool first,
		      float *mass, struct error *err)
{
	const struct sync_env *env = &estimate->env;
	float riders[] = { estimate->gamma.state.said, mass ? *mass : 0 };
	const struct exchange_told told = { .x = estimate->change,
					    .sum = estimate->heard,
					    .riders = riders,
					    .rider_count = mass ? 2 : 1,
					    .exact = first || !exchange_is_lossy(env->exchange) ||
						     step % ANEW == 0 };
	double whole;

	if (told.exact) {
		memset(estimate->known, 0, env->count * sizeof(*estimate->known));
		memset(estimate->heard, 0, env->count * sizeof(*estimate->heard));
	}
	whole = estimate_subtract(estimate, x, estimate->known);
	if (exchange_neighbours(env->exchange, env->world, step, &estimate->mixing.edges, &told,
				err) < 0)
		return -1;
	cpu_add(estimate->known, estimate->change, env->count);
	estimate->gamma.state.said = riders[0];
	if (mass)
		*mass = riders[1];
	if (told.exact)
		return 0;
	return gamma_begin(&estimate->gamma, env, cpu_sum_squares(estimate->change, env->count),
			   whole, err);
}

double estimate_mix(struct estimate *estimate, float *x)
{
	double square = estimate_subtract(estimate, estimate->heard, estimate->known);

	cpu_axpy(x, estimate->gamma.state.value, estimate->change, estimate->env.count);
	return square;
}

size_t estimate_state(struct estimate *estimate, struct state_array *arrays)
{
	size_t count = estimate->env.count;

	arrays[0] = (struct state_array){ "known", estimate->known, count };
	arrays[1] = (struct state_array){ "heard", estimate->heard, count };
	arrays[2] = gamma_array(&estimate->gamma);
	return 3;
}
