/*
 * Asynchronous gradient push, after Assran and Rabbat, "Asynchronous gradient push", IEEE
 * Transactions on Automatic Control 66, 2021. Rank i holds weights x_i with a push-sum mass y_i,
 * initially 1. After each step it adds the messages received, and divides its mass equally among
 * itself and its out-neighbours, which receive its weights with their part of the mass:
 *
 *	x_i = (y_i x_i + sum of received y_j x_j) / (y_i + sum of y_j)
 *
 * No rank waits for a step of another. Mass is conserved: with messages in flight, it sums to the
 * number of ranks. Received weights are mixed with the weights that the step began with, of which
 * most was given away; then the step's update is added, so that it counts as much as the rank's
 * mass at that time: about 1, and less while the rank is faster than its in-neighbours.
 *
 * A step begins once the messages of the previous one have arrived, so that no queue grows. A rank
 * with little mass sends nothing, so that no mass becomes too small to divide by.
 */
#include "runtime/sync/core/strategy.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/device/cpu.h"
#include "runtime/sync/core/norms.h"
#include "runtime/sync/gossip/topology.h"

struct params {
	struct topology_params graph;
};

static const struct opt options[] = { TOPOLOGY_PUSHED(params, graph), { 0 } };

#define LEAST (1.0 / 64) /* minimum mass to divide further */

/* Message tags: a mass followed by weights, and its acknowledgement. */
enum { PUSH, ACK };

struct state {
	struct sync_env env;
	struct graph graph;
	float *message; /* [1 + count] last message: mass, weights */
	bool begun; /* a message was sent, and the weights have changed by at most one step since */
	float mass[2]; /* this rank's; two floats, as repeated division needs precision */

	/* Guarded by sync_lock. */
	size_t in_flight; /* messages in flight */
	float *sum;	  /* [count] received since the last step: sum of mass times weights */
	double sum_mass;
	size_t received,
		last_received; /* messages received since the last step, and in the one before */
	double consensus;
};

static const struct sync_array arrays[] = {
	{ "mass", SYNC_FLOATS(struct state, mass) },
	{ SYNC_VECTOR(struct state, sum) },
	{ 0 },
};

static double mass_of(const struct state *state)
{
	return (double)state->mass[0] + (double)state->mass[1];
}

static void set_mass(struct state *state, double mass)
{
	state->mass[0] = (float)mass;
	state->mass[1] = (float)(mass - (double)state->mass[0]);
}

static int agp_init(void *memory, const void *params, const struct sync_env *env, struct error *err)
{
	const struct params *given = params;
	struct state *state = memory;

	(void)err;
	state->env = *env;
	state->graph = topology_directed(&given->graph, env, 0);
	state->message = sync_own(env, xaligned((1 + env->count) * sizeof(float)));
	set_mass(state, 1);
	return 0;
}

static void agp_take(struct state *state, int peer, const float *message)
{
	struct error err;

	state->sum_mass += (double)message[0];
	cpu_axpy(state->sum, message[0], message + 1, state->env.count);
	state->received++;
	if (sync_send(state->env.sync, peer, ACK, NULL, 0, &err) < 0)
		sync_fail(state->env.sync, &err);
}

static void agp_serve(void *memory, int peer, uint64_t tag, const void *bytes, size_t length)
{
	struct state *state = memory;

	if (tag == ACK && state->in_flight > 0) {
		state->in_flight--;
	} else if (tag == PUSH && length == (1 + state->env.count) * sizeof(float)) {
		agp_take(state, peer, bytes);
	} else {
		sync_reject(state->env.sync, peer, "averaging weights");
	}
}

/* Adds the difference from the weights that the step began with. */
static void absorb(struct state *state, float *weight)
{
	const float *base = state->begun ? state->message + 1 : weight;
	size_t count = state->env.count;
	double mass = mass_of(state) + state->sum_mass;

	state->last_received = state->received;
	if (state->received == 0)
		return;
	cpu_axpy(state->sum, (float)-state->sum_mass, base, count);
	cpu_scale(state->sum, (float)(1 / mass), count);
	cpu_add(weight, state->sum, count);
	state->consensus = norms_ratio(state->sum, weight, count);
	memset(state->sum, 0, count * sizeof(*weight));
	state->sum_mass = 0;
	state->received = 0;
	set_mass(state, mass);
}

static int agp_push(struct state *state, const float *weight, struct error *err)
{
	const struct group *world = state->env.world;
	int degree;
	const int *ends = graph_ends(&state->graph, world->index, &degree);
	double mass = mass_of(state);
	float part = (float)(mass / (degree + 1));

	state->message[0] = part;
	memcpy(state->message + 1, weight, state->env.count * sizeof(*weight));
	state->begun = true;
	if (mass < LEAST)
		return 0;
	for (int i = 0; i < degree; i++) {
		state->in_flight++;
		mass -= (double)part;
		if (sync_send_payload(state->env.sync, world->ranks[ends[i]], PUSH, state->message,
				      (1 + state->env.count) * sizeof(float), err) < 0)
			return -1;
	}
	set_mass(state, mass);
	return 0;
}

static int agp_weights(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;
	int status;

	(void)step;
	sync_lock(state->env.sync);
	absorb(state, weight);
	status = agp_push(state, weight, err);
	sync_unlock(state->env.sync);
	return status;
}

static int may_step(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;

	(void)step;
	(void)weight;
	(void)err;
	return state->in_flight <= (size_t)graph_degree(&state->graph, state->env.world->index);
}

static int agp_settle(void *memory, float *weight, struct error *err)
{
	struct state *state = memory;

	(void)err;
	absorb(state, weight);
	state->begun = false;
	return 0;
}

static void agp_report(void *memory, struct drift *drift)
{
	struct state *state = memory;

	drift->participants = (double)state->last_received + 1;
	drift->staleness = drift->staleness_most = (double)state->last_received;
	if (state->last_received > 0)
		drift->consensus = state->consensus;
}

static void agp_fini(void *memory)
{
	struct state *state = memory;

	graph_release(&state->graph);
}

/* Four ranks on Fashion-MNIST sorted by label reach 79 % without momentum, and less than 60 % with
 * a momentum of 0.9. */
static void agp_advise(const void *params, const struct sync_conditions *conditions,
		       struct buf *out)
{
	(void)params;
	if (conditions->uneven_labels && conditions->momentum)
		buf_addf(out, "on non-IID data, training can be unstable if the optimizer uses "
			      "momentum; train without momentum, or set sync.strategy=adpsgd");
}

static const struct sync_async async = { .may_step = may_step, .settle = agp_settle };

/* Messages of two steps leave for each out-neighbour while one arrives from each in-neighbour. */
static struct sync_memory agp_memory(const void *params, const struct sync_sizes *sizes)
{
	const struct params *given = params;

	return (struct sync_memory){ .arrays = 1, /* `message` */
				     .messages = 3.0 * topology_most_pushed(&given->graph,
									    sizes->ranks) };
}

const struct sync_strategy sync_agp = {
	.entry = { .name = "agp",
		   .summary = "asynchronous gradient push on a directed graph",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_RAW_WEIGHTS,
	.own_samples = true,
	.follows = true,
	.memory = agp_memory,
	.planning = { .advise = agp_advise, TOPOLOGY_DIRECTED_PLANNING },
	.async = &async,
	.init = agp_init,
	.weights = agp_weights,
	.report = agp_report,
	.serve = agp_serve,
	.fini = agp_fini,
};
