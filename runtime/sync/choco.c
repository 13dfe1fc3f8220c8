/*
 * CHOCO-SGD, gossip with compressed differences: neighbours receive how a rank's weights differ
 * from their copy of them. Koloskova, Stich and Jaggi, "Decentralized stochastic optimization and
 * gossip algorithms with compressed communication", ICML 2019, algorithm 2. With weights x_i, their
 * copy xhat_i at the neighbours, and Metropolis weights P:
 *
 *	x_i   = x_i - G_i(x_i)
 *	q_i   = Q(x_i - xhat_i), sent to the neighbours
 *	xhat_j += q_j		for them and itself
 *	x_i  += gamma sum_j P_ij (xhat_j - xhat_i)
 */
#include "runtime/sync/core/strategy.h"

#include <math.h>
#include <string.h>

#include "runtime/device/cpu.h"
#include "runtime/sync/gossip/estimate.h"
#include "runtime/sync/gossip/topology.h"

struct params {
	struct topology_params topology;
	double gamma;
};

static const struct opt options[] = { TOPOLOGY_UNDIRECTED(params, topology, "ring"),
				      GAMMA_OPTION(params, gamma),
				      { 0 } };

struct state {
	struct gossip_estimate estimate;
	float *before; /* [count], the weights after the last mixing */
	float primed;  /* 1: `before` and all copies are known */
};

static const struct sync_array arrays[] = {
	{ SYNC_STRUCT(struct state, estimate, estimate_arrays) },
	{ "before", SYNC_VECTOR(struct state, before) },
	{ "met", SYNC_FLOATS(struct state, primed) },
	{ 0 },
};

static int choco_init(void *memory, const void *params, const struct sync_env *env,
		      struct error *err)
{
	const struct params *given = params;
	struct state *state = memory;
	struct graph graph;

	if (topology_undirected(&graph, &given->topology, env, err) < 0)
		return -1;
	estimate_init(&state->estimate, env, mixing_metropolis(&graph, env), given->gamma);
	graph_release(&graph);
	return 0;
}

static int choco_weights(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;
	struct gossip_estimate *estimate = &state->estimate;
	size_t count = estimate->env.count;
	bool primed = state->primed != 0;
	double stepped = primed ? estimate_subtract(estimate, weight, state->before) : 0, mixed;

	if (estimate_exchange(estimate, step, weight, !primed, NULL, err) < 0)
		return -1;
	state->primed = 1;
	mixed = estimate_mix(estimate, weight);
	memcpy(state->before, weight, count * sizeof(*weight));
	estimate->consensus =
		sqrt(mixed / fmax(cpu_sum_squares(estimate->neighbour_sum, count), 1e-30));
	gamma_step(&estimate->gamma, step, mixed * pow(estimate->gamma.state.value, 2), stepped);
	return 0;
}

const struct sync_strategy sync_choco = {
	.entry = { .name = "choco",
		   .summary = "decentralised SGD with compressed gossip",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_NEIGHBOUR_DELTAS,
	.own_samples = true,
	.follows = true,
	.planning = { TOPOLOGY_UNDIRECTED_PLANNING },
	.init = choco_init,
	.weights = choco_weights,
	.report = estimate_report,
};
