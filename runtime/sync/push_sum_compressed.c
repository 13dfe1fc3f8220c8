/*
 * Stochastic gradient push on a constant graph with compressed gossip: ranks send compressed
 * differences between x and its copy at the receivers; any compression converges if gamma is small
 * enough. After "On arbitrary compression for decentralized consensus and stochastic optimization
 * over directed networks", arXiv 2204.08160. With (x_i, y_i), the copy xhat_i of x_i, and the
 * columns of A summing to 1:
 *
 *	q_i   = Q(x_i - xhat_i), sent along the edges with y_i
 *	xhat_j += q_j		of the in-neighbours, and its own
 *	x_i  += gamma (sum_j A_ij xhat_j - xhat_i)
 *	y_i  += gamma (sum_j A_ij y_j - y_i)
 *	z_i   = x_i / y_i	the weights to train with
 *
 * Whatever xhat is, the sums of x and of y over the ranks are constant, as long as all ranks have
 * the same gamma.
 */
#include "runtime/sync/core/strategy.h"

#include <assert.h>
#include <string.h>

#include "runtime/device/cpu.h"
#include "runtime/sync/gossip/estimate.h"
#include "runtime/sync/gossip/pushing.h"
#include "runtime/sync/gossip/topology.h"

struct params {
	struct topology_params topology;
	double gamma;
};

static const struct opt options[] = { TOPOLOGY_PUSHED(params, topology),
				      GAMMA_OPTION(params, gamma),
				      { 0 } };

struct state {
	struct gossip_estimate estimate; /* gossip of x */
	struct pushing pushing;
};

static const struct sync_array arrays[] = {
	{ SYNC_STRUCT(struct state, pushing, pushing_arrays) },
	{ SYNC_STRUCT(struct state, estimate, estimate_arrays) },
	{ 0 },
};

static int push_sum_compressed_init(void *memory, const void *params, const struct sync_env *env,
				    struct error *err)
{
	const struct params *given = params;
	struct state *state = memory;
	struct graph graph = topology_directed(&given->topology, env, 0);

	(void)err;
	estimate_init(&state->estimate, env, mixing_push(&graph, env), given->gamma);
	graph_release(&graph);
	state->pushing.count = env->count;
	return 0;
}

/* Distance between the copy of this rank's weights and the mix of its in-neighbours' copies. */
static double push_sum_compressed_distance(struct state *state, float mass)
{
	struct gossip_estimate *estimate = &state->estimate;
	size_t count = estimate->env.count;
	float *own = state->pushing.scratch;

	memcpy(own, estimate->own_copy, count * sizeof(*own));
	cpu_scale(own, 1 / state->pushing.y, count);
	memcpy(estimate->change, estimate->neighbour_sum, count * sizeof(*own));
	cpu_scale(estimate->change, 1 / mass, count);
	return mixing_distance(own, estimate->change, count);
}

static int push_sum_compressed_weights(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;
	struct gossip_estimate *estimate = &state->estimate;
	struct pushing *pushing = &state->pushing;
	bool first = pushing->y == 0;
	double stepped, mixed;
	float gamma, mass;

	pushing_take(pushing, weight);
	stepped = first ? 0 : cpu_sum_squares(weight, estimate->env.count);
	mass = pushing->y;
	if (estimate_exchange(estimate, step, pushing->x, first, &mass, err) < 0)
		return -1;
	gamma = estimate->gamma.state.value;
	estimate->consensus = push_sum_compressed_distance(state, mass);
	mixed = estimate_mix(estimate, pushing->x) * (double)gamma * (double)gamma;
	pushing->y += gamma * (mass - pushing->y);
	assert(pushing->y > 0);
	pushing_unbias(pushing, weight);
	gamma_step(&estimate->gamma, step, mixed, stepped);
	return 0;
}

const struct sync_strategy sync_push_sum_compressed = {
	.entry = { .name = "push_sum_compressed",
		   .summary = "stochastic gradient push with compressed gossip",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_NEIGHBOUR_DELTAS,
	.own_samples = true,
	.follows = true,
	.planning = { TOPOLOGY_DIRECTED_PLANNING },
	.init = push_sum_compressed_init,
	.weights = push_sum_compressed_weights,
	.report = estimate_report,
};
