/* Adaptive consensus step size of compressed gossip. */
#include "runtime/sync/gossip/gamma.h"

#include <math.h>
#include <stdbool.h>

#include "runtime/sync/core/strategy.h"

enum { LEAST_WINDOW = 8 };

/*
 * Mixing undoes the divergence that steps cause, and so moves weights about as far as steps do;
 * without steps, less and less. Mixing that moves weights farther, and farther than before,
 * amplifies its own compression error.
 */
#define FARTHER 4.0f /* limit of mixing / steps, in squares */
#define LEAST	0x1p-10f

struct gamma gamma_new(double given, int world)
{
	return (struct gamma){
		.window = given > 0		 ? 0
			  : world > LEAST_WINDOW ? (size_t)world
						 : LEAST_WINDOW,
		.state = { .value = given > 0 ? (float)given : 1 },
	};
}

/* The largest stable value grows with the part of a message's square that is sent. */
int gamma_begin(struct gamma *gamma, const struct sync_env *env, double sent, double whole,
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
