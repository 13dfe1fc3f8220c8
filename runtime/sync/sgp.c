/*
 * Stochastic gradient push: push-sum gossip on a directed graph, which may change from step to
 * step. Assran et al., "Stochastic gradient push for distributed deep learning", ICML 2019,
 * algorithm 1. A rank has (x, y), with x of the size of the weights and the number y, initially 1,
 * and trains with the weights z = x / y:
 *
 *	x(t + 1/2) = x_t - G(z_t)
 *	x(t + 1), y(t + 1) = A_t x(t + 1/2), A_t y_t	columns of A sum to 1
 *
 * Only steps change the sums of x and y over the ranks.
 */
#include "runtime/sync/core/strategy.h"

#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/exchange.h"
#include "runtime/sync/gossip/mixing.h"
#include "runtime/sync/gossip/pushing.h"
#include "runtime/sync/gossip/topology.h"

struct params {
	struct topology_params topology;
};

static const struct opt options[] = { TOPOLOGY_VARIED(params, topology), { 0 } };

struct state {
	struct sync_env env;
	struct mixing *mixings; /* [mixing_count], used by successive steps in turn */
	size_t mixing_count;
	struct pushing pushing;
	int sources; /* in-neighbours in the last step */
	double consensus;
};

static const struct sync_array arrays[] = {
	{ SYNC_STRUCT(struct state, pushing, pushing_arrays) },
	{ 0 },
};

static int sgp_init(void *memory, const void *params, const struct sync_env *env, struct error *err)
{
	const struct topology_params *topology = &((const struct params *)params)->topology;
	struct state *state = memory;

	(void)err;
	state->env = *env;
	state->consensus = NAN;
	state->pushing.count = env->count;
	state->mixing_count = topology_period(topology, env->world->count);
	state->mixings = sync_own(env, xcalloc(state->mixing_count, sizeof(*state->mixings)));
	for (size_t i = 0; i < state->mixing_count; i++) {
		struct graph graph = topology_directed(topology, env, i);

		state->mixings[i] = mixing_push(&graph, env);
		graph_release(&graph);
	}
	return 0;
}

static int sgp_weights(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;
	const struct sync_env *env = &state->env;
	const struct mixing *mixing = &state->mixings[step % state->mixing_count];
	struct pushing *pushing = &state->pushing;
	struct exchange_gossip gossip = { .riders = &pushing->y, .rider_count = 1, .exact = true };
	float before;

	pushing_take(pushing, weight);
	before = pushing->y;
	gossip.x = pushing->x;
	gossip.sum = pushing->scratch;
	memset(gossip.sum, 0, env->count * sizeof(*gossip.sum));
	if (exchange_neighbours(env->exchange, env->world, step, &mixing->edges, &gossip, err) < 0)
		return -1;
	pushing->x = gossip.sum;
	pushing->scratch = gossip.x;
	pushing_unbias(pushing, weight);
	cpu_scale(pushing->scratch, 1 / before, env->count);
	state->consensus = mixing_distance(pushing->scratch, weight, env->count);
	state->sources = mixing->sources;
	return 0;
}

static void sgp_report(void *memory, struct drift *out)
{
	struct state *state = memory;

	out->participants = 1 + state->sources;
	out->consensus = state->consensus;
}

const struct sync_strategy sync_sgp = {
	.entry = { .name = "sgp",
		   .summary = "stochastic gradient push: gossip on a directed graph",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_RAW_WEIGHTS,
	.own_samples = true,
	.follows = true,
	.planning = { TOPOLOGY_DIRECTED_PLANNING },
	.init = sgp_init,
	.weights = sgp_weights,
	.report = sgp_report,
};
