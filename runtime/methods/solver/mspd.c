/*
 * The multi-step primal-dual method for non-smooth convex problems on a graph. Scaman et al.,
 * "Optimal algorithms for non-smooth distributed optimization in networks", NeurIPS 2018. With the
 * accelerated gossip matrix G and subgradients g of its part of the objective, iteration t is
 *
 *	y -= G (2 x - x_previous) / (eta |G|)
 *	u = x;  for m = 0 .. M-1:  u -= 2 / (m + 2 + c) (eta (g(u) - y) + u - x)
 *	x_previous = x;  x = u
 *
 * The inner loop approximates a proximal step. We depart from the paper as follows. It has
 * a constant eta and c = 0. We use eta = eta_0 / sqrt(1 + t/8), so that the error of the loop falls
 * although M is fixed, and c = 2 eta_0 beta with the measured curvature beta, so that it is stable
 * for losses that are not Lipschitz. g may come from a mini-batch. The model is an average of x
 * that favours recent iterates. For a differentiable loss, the inner steps have momentum mu: they
 * follow a moving average of the slope, which is stable with 1 - mu times c. The loop can then
 * solve a longer proximal step, which helps if features are correlated.
 */
#include "runtime/methods/solver/solver.h"

#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "runtime/device/cpu.h"
#include "runtime/device/rng.h"
#include "runtime/sync/gossip/chebyshev.h"
#include "runtime/sync/gossip/topology.h"

enum { PROBES = 16 }; /* power iterations that measure beta */

struct params {
	struct penalty penalty;
	struct topology_params topology;
	size_t inner_steps, inner_batch, gossip_rounds;
	double eta, momentum;
};

static const struct opt options[] = {
	{ SOLVER_L1 },
	{ SOLVER_L2 },
	TOPOLOGY_UNDIRECTED(params, topology, "ring"),
	{ "inner_steps", OPT_COUNT, offsetof(struct params, inner_steps), "50",
	  "local subgradient steps per iteration", .min = 1, .max = 1e9 },
	{ "inner_batch", OPT_COUNT, offsetof(struct params, inner_batch), "256",
	  "samples per local step; 0: the whole shard", .min = 0, .max = 1e9 },
	{ "gossip_rounds", OPT_COUNT, offsetof(struct params, gossip_rounds), "0",
	  "rounds of messages per iteration; 0: derive it from the graph", .min = 0, .max = 65535 },
	{ "eta", OPT_REAL, offsetof(struct params, eta), "0",
	  "initial primal step size; 0: estimate it from the data", .min = 0, .max = 1e12 },
	{ "inner_momentum", OPT_REAL, offsetof(struct params, momentum), "0.8",
	  "momentum of the local steps, if the loss is differentiable", .min = 0, .max = 0.99 },
	{ 0 }
};

struct state {
	struct sync_env env;
	struct params params;
	struct chebyshev gossip;
	size_t batch;		   /* 0: the whole shard */
	uint32_t *rows;		   /* [batch] */
	float *x, *previous, *y;   /* [count] each, in one checkpointed block */
	float *u, *grad, *scratch; /* [count] each, in one block */
	struct {
		float eta, beta; /* eta_0, which is 0 before the first iteration */
	} sizes;
};

static const struct sync_array arrays[] = {
	{ "mspd.iterates", SYNC_VECTORS(struct state, x, 3) },
	{ "mspd.sizes", SYNC_FLOATS(struct state, sizes) },
	{ SYNC_VECTORS(struct state, u, 3) },
	{ 0 },
};

static bool mspd_wants_links(const void *params)
{
	return topology_undirected_wants_links(&((const struct params *)params)->topology);
}

static void mspd_describe(const void *params, const struct sync_env *env, struct buf *out)
{
	topology_undirected_describe(&((const struct params *)params)->topology, env, out);
}

static int mspd_init(void *memory, const void *params, const struct sync_env *env,
		     struct error *err)
{
	struct state *state = memory;
	struct graph graph;

	state->env = *env;
	state->params = *(const struct params *)params;
	if (!solver_objective(env)->traits.smooth)
		state->params.momentum = 0; /* it would only amplify the noise at the kinks */
	if (topology_undirected(&graph, &state->params.topology, env, err) < 0)
		return -1;
	state->gossip = chebyshev_new(&graph, state->params.gossip_rounds, env);
	graph_release(&graph);
	if (state->params.inner_batch < solver_objective(env)->samples)
		state->batch = state->params.inner_batch;
	state->rows = sync_own(env, xcalloc(state->batch + 1, sizeof(*state->rows)));
	state->previous = state->x + env->count;
	state->y = state->previous + env->count;
	state->grad = state->u + env->count;
	state->scratch = state->grad + env->count;
	return 0;
}

static void draw_batch(struct state *state, size_t step, size_t m)
{
	const struct sync_env *env = &state->env;
	struct rng rng = rng_make(env->seed, RNG_SHUFFLE, (uint64_t)env->world->index, step);

	for (size_t i = 0; i < state->batch; i++)
		state->rows[i] = (uint32_t)rng_below(&rng, m * state->batch + i,
						     solver_objective(env)->samples);
}

/* Writes a subgradient at u, without the L1 penalty. */
static void batch_gradient(struct state *state, float *grad)
{
	if (state->batch)
		objective_estimate(solver_objective(&state->env), state->rows, state->batch,
				   state->u, grad);
	else
		objective_value(solver_objective(&state->env), state->u, grad);
}

/* Power iteration on differences of gradients across the origin. The distance grows, because a
 * piecewise linear loss shows no curvature until its kinks are crossed. */
static double measure_curvature(struct state *state, double unit)
{
	size_t count = state->env.count;
	struct rng rng = rng_make(state->env.seed, RNG_FACTORS, 0, 0);
	double beta = 0;

	draw_batch(state, 0, 0);
	rng_add_normals(&rng, 0, 1, state->u, count);
	for (int probe = 0; probe < PROBES; probe++) {
		double distance = unit * pow(2, probe / 2.0), change;

		cpu_scale(state->u, (float)(distance / sqrt(cpu_sum_squares(state->u, count))),
			  count);
		batch_gradient(state, state->grad);
		cpu_scale(state->u, -1, count);
		batch_gradient(state, state->scratch);
		cpu_axpy(state->grad, -1, state->scratch, count);
		change = sqrt(cpu_sum_squares(state->grad, count));
		beta = fmax(beta, change / (2 * distance));
		if (change > 0)
			memcpy(state->u, state->grad, count * sizeof(float));
	}
	return beta;
}

/* The default eta is about the longest proximal step that the inner loop can solve. */
static int mspd_begin(struct state *state, const float *weight, struct error *err)
{
	const struct sync_env *env = &state->env;
	double unit, eta = state->params.eta;
	double reach = (double)state->params.inner_steps / (1 - state->params.momentum);
	float sum;

	if (solver_unit(env, &unit, err) < 0)
		return -1;
	sum = state->sizes.beta = (float)measure_curvature(state, unit);
	if (coll_allreduce(env->net, env->world, COLL_AUTO, &sum, 1, err) < 0)
		return -1;
	if (eta == 0)
		eta = sum > 0 ? reach * env->world->count / sum : 1;
	state->sizes.eta = (float)eta;
	memcpy(state->x, weight, env->count * sizeof(*weight));
	memcpy(state->previous, weight, env->count * sizeof(*weight));
	return 0;
}

static void proximal_step(struct state *state, size_t step, float eta)
{
	size_t count = state->env.count, bytes = count * sizeof(float);
	float *u = state->u, *slope = state->scratch, fresh = 1 - (float)state->params.momentum;
	float damping = 2 * fresh * state->sizes.eta * state->sizes.beta;

	memset(slope, 0, bytes);
	memcpy(u, state->x, bytes);
	for (size_t m = 0; m < state->params.inner_steps; m++) {
		float rate = 2 / ((float)m + 2 + damping);

		draw_batch(state, step, m);
		batch_gradient(state, state->grad);
		objective_l1(solver_objective(&state->env), u, state->grad);
		for (size_t i = 0; i < count; i++) {
			float latest = eta * (state->grad[i] - state->y[i]) + u[i] - state->x[i];

			slope[i] += fresh * (latest - slope[i]);
			u[i] -= rate * slope[i];
		}
	}
	memcpy(state->previous, state->x, bytes);
	memcpy(state->x, u, bytes);
}

static int mspd_iterate(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;
	size_t count = state->env.count;
	float recent = 4 / ((float)step + 4), eta;

	if (state->sizes.eta == 0 && mspd_begin(state, weight, err) < 0)
		return -1;
	eta = state->sizes.eta / sqrtf(1 + (float)step / 8);
	for (size_t i = 0; i < count; i++)
		state->u[i] = 2 * state->x[i] - state->previous[i];
	if (chebyshev_apply(&state->gossip, &state->env, step, state->u, err) < 0)
		return -1;
	cpu_axpy(state->y, (float)(-1 / (eta * state->gossip.norm)), state->u, count);
	proximal_step(state, step, eta);
	for (size_t i = 0; i < count; i++)
		weight[i] += recent * (state->x[i] - weight[i]);
	return 0;
}

/* The gossip has three vectors. */
static struct sync_memory mspd_memory(const void *params, const struct sync_sizes *sizes)
{
	(void)params;
	(void)sizes;
	return (struct sync_memory){ .arrays = OBJECTIVE_COPIES + 3 };
}

static const struct solver solver = { .iterations = 200,
				      .needs_convex = true,
				      .iterate = mspd_iterate };

static void mspd_pattern(const void *params, const struct sync_env *env, struct pattern *out)
{
	topology_undirected_pattern(&((const struct params *)params)->topology, env, out);
}

const struct sync_strategy sync_mspd = {
	.entry = { .name = "mspd",
		   .summary = "solver: local subgradient steps and gossip, for non-smooth losses",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_RAW_WEIGHTS,
	.own_samples = true,
	.weighs = true,
	.memory = mspd_memory,
	.planning = { .pattern = mspd_pattern,
		      .wants_links = mspd_wants_links,
		      .describe = mspd_describe },
	SOLVER_MEMBERS(&solver),
	.init = mspd_init,
};
