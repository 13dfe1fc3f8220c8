/* Compressed gossip: sends and receives compressed differences. */
#include "runtime/sync/gossip/estimate.h"

#include <math.h>
#include <string.h>

#include "runtime/device/cpu.h"

enum { REFRESH_STEPS = 1024 }; /* steps between uncompressed messages */

const struct sync_array estimate_arrays[] = {
	{ "known", SYNC_VECTOR(struct gossip_estimate, own_copy) },
	{ "heard", SYNC_VECTOR(struct gossip_estimate, neighbour_sum) },
	{ "gamma", SYNC_FLOATS(struct gossip_estimate, gamma.state) },
	{ SYNC_VECTOR(struct gossip_estimate, change) },
	{ 0 },
};

void estimate_init(struct gossip_estimate *estimate, const struct sync_env *env,
		   struct mixing mixing, double gamma)
{
	estimate->env = *env;
	estimate->mixing = mixing;
	estimate->consensus = NAN;
	estimate->gamma = gamma_new(gamma, env->world->count);
}

void estimate_report(void *state, struct drift *out)
{
	const struct gossip_estimate *estimate = state;

	out->participants = 1 + estimate->mixing.sources;
	out->consensus = estimate->consensus;
}

void estimate_fini(void *state)
{
	struct gossip_estimate *estimate = state;

	mixing_release(&estimate->mixing);
}

double estimate_subtract(struct gossip_estimate *estimate, const float *a, const float *b)
{
	memcpy(estimate->change, a, estimate->env.count * sizeof(*a));
	cpu_axpy(estimate->change, -1, b, estimate->env.count);
	return cpu_sum_squares(estimate->change, estimate->env.count);
}

int estimate_exchange(struct gossip_estimate *estimate, size_t step, const float *x, bool first,
		      float *mass, struct error *err)
{
	const struct sync_env *env = &estimate->env;
	float riders[] = { estimate->gamma.state.flagged, mass ? *mass : 0 };
	const struct exchange_gossip gossip = { .x = estimate->change,
						.sum = estimate->neighbour_sum,
						.riders = riders,
						.rider_count = mass ? 2 : 1,
						.exact = first ||
							 !exchange_is_lossy(env->exchange) ||
							 step % REFRESH_STEPS == 0 };
	double whole;

	if (gossip.exact) {
		memset(estimate->own_copy, 0, env->count * sizeof(*estimate->own_copy));
		memset(estimate->neighbour_sum, 0, env->count * sizeof(*estimate->neighbour_sum));
	}
	whole = estimate_subtract(estimate, x, estimate->own_copy);
	if (exchange_neighbours(env->exchange, env->world, step, &estimate->mixing.edges, &gossip,
				err) < 0)
		return -1;
	cpu_add(estimate->own_copy, estimate->change, env->count);
	estimate->gamma.state.flagged = riders[0];
	if (mass)
		*mass = riders[1];
	if (gossip.exact)
		return 0;
	return gamma_begin(&estimate->gamma, env, cpu_sum_squares(estimate->change, env->count),
			   whole, err);
}

double estimate_mix(struct gossip_estimate *estimate, float *x)
{
	double square = estimate_subtract(estimate, estimate->neighbour_sum, estimate->own_copy);

	cpu_axpy(x, estimate->gamma.state.value, estimate->change, estimate->env.count);
	return square;
}
