/* Compressed gossip: sends and receives compressed differences. */
#include "runtime/sync/gossip/estimate.h"

#include <math.h>
#include <stdbool.h>
#include <string.h>

#include "runtime/device/cpu.h"

enum { REFRESH_STEPS = 1024 }; /* steps between uncompressed messages */

enum { LEAST_WINDOW = 8 };

/*
 * Mixing undoes the divergence that steps cause, and so moves weights about as far as steps do;
 * without steps, less and less. Mixing that moves weights farther, and farther than before,
 * amplifies its own compression error.
 */
#define FARTHER 4.0f /* limit of mixing / steps, in squares */
#define LEAST	0x1p-10f

/* The largest stable value grows with the part of a message's square that is sent. The first call
 * is a collective. */
static int gamma_begin(struct gamma *gamma, const struct sync_env *env, double sent, double whole,
		       struct error *err)
{
	float part = whole > 0 ? (float)(sent / whole) : 1;

	if (gamma->window == 0 || gamma->state.begun > 0)
		return 0;
	if (coll_allreduce(env->net, env->world, COLL_AUTO, &part, 1, err) < 0)
		return -1;
	gamma->state.begun = 1;
	gamma->state.value = fmaxf(fminf(part / (float)env->world->count, 1), LEAST);
	return 0;
}

void gamma_step(struct gamma *gamma, size_t step, double mixed, double stepped)
{
	struct gamma_state *state = &gamma->state;
	bool too_large;

	state->flagged = state->flagged > 0;
	if (gamma->window == 0)
		return;
	state->mixed += (float)mixed;
	state->stepped += (float)stepped;
	if ((step + 1) % gamma->window != 0)
		return;
	too_large = state->mixed > FARTHER * state->stepped && state->mixed > state->before &&
		    state->before > 0;
	if (state->flagged > 0 && state->value > LEAST) {
		state->value /= 2;
		too_large = false; /* applied to the larger value */
	}
	state->flagged = too_large;
	state->before = state->mixed;
	state->mixed = state->stepped = 0;
}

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
	estimate->gamma.window = gamma > 0 ? 0 : (size_t)fmax(env->world->count, LEAST_WINDOW);
	estimate->gamma.state.value = gamma > 0 ? (float)gamma : 1;
}

void estimate_report(void *state, struct drift *out)
{
	const struct gossip_estimate *estimate = state;

	out->participants = 1 + estimate->mixing.sources;
	out->consensus = estimate->consensus;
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
