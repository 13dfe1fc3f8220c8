/*
 * Decentralised parallel SGD: each rank steps on its own samples, then averages its weights with
 * its neighbours', with Metropolis weights, and waits for no other rank. Lian et al., "Can
 * decentralized algorithms outperform centralized algorithms? A case study for decentralized
 * parallel stochastic gradient descent", NeurIPS 2017. With weights X, one column per rank, and the
 * updates G:
 *
 *	X(t+1) = (X_t - G(X_t)) P	P symmetric, rows and columns sum to 1
 */
#include "runtime/sync/core/strategy.h"

#include <math.h>
#include <string.h>

#include "runtime/exchange/exchange.h"
#include "runtime/sync/gossip/mixing.h"
#include "runtime/sync/gossip/topology.h"

struct params {
	struct topology_params topology;
};

static const struct opt options[] = { TOPOLOGY_UNDIRECTED(params, topology, "ring"), { 0 } };

struct state {
	struct sync_env env;
	struct mixing mixing;
	float *mix; /* [count] */
	double consensus;
};

static const struct sync_array arrays[] = {
	{ SYNC_VECTOR(struct state, mix) },
	{ 0 },
};

static int dpsgd_init(void *memory, const void *params, const struct sync_env *env,
		      struct error *err)
{
	struct state *state = memory;
	struct graph graph;

	state->env = *env;
	state->consensus = NAN;
	if (topology_undirected(&graph, &((const struct params *)params)->topology, env, err) < 0)
		return -1;
	state->mixing = mixing_metropolis(&graph, env);
	graph_release(&graph);
	return 0;
}

static int dpsgd_weights(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;
	const struct sync_env *env = &state->env;
	const struct exchange_gossip gossip = { .x = weight, .sum = state->mix, .exact = true };
	size_t bytes = env->count * sizeof(*weight);

	memset(state->mix, 0, bytes);
	if (exchange_neighbours(env->exchange, env->world, step, &state->mixing.edges, &gossip,
				err) < 0)
		return -1;
	state->consensus = mixing_distance(weight, state->mix, env->count);
	memcpy(weight, state->mix, bytes);
	return 0;
}

static void dpsgd_report(void *memory, struct drift *out)
{
	struct state *state = memory;

	out->participants = 1 + state->mixing.sources;
	out->consensus = state->consensus;
}

const struct sync_strategy sync_dpsgd = {
	.entry = { .name = "dpsgd",
		   .summary = "decentralised SGD: local steps, then gossip averaging",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_RAW_WEIGHTS,
	.own_samples = true,
	.follows = true,
	.planning = { TOPOLOGY_UNDIRECTED_PLANNING },
	.init = dpsgd_init,
	.weights = dpsgd_weights,
	.report = dpsgd_report,
};
