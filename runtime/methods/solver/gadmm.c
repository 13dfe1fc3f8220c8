/*
 * Group ADMM on a chain of ranks: Elgabli et al., "GADMM: Fast and communication efficient
 * framework for distributed machine learning", JMLR 2020, and "Q-GADMM: Quantized group ADMM for
 * communication efficient decentralized machine learning", IEEE Trans. Commun. 2021.
 *
 * The ranks at even positions solve their local problems and send the result to their neighbours,
 * then those at odd positions do. A rank keeps only the sum of its edges' dual variables, divided
 * by the penalty. These net duals add up to 0 over all ranks, so they stay valid in any chain.
 */
#include <math.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"
#include "lib/plan/pattern.h"
#include "runtime/coll/coll_flow.h"
#include "runtime/compress/core/bits.h"
#include "runtime/device/rng.h"
#include "runtime/exchange/exchange.h"
#include "runtime/methods/solver/admm.h"
#include "runtime/transport/transport.h"

enum { CHAIN_RANKS, CHAIN_LINKS };
static const char *const chains[] = { "ranks", "links", NULL };

struct params {
	struct admm_params admm;
	int chain;
	size_t period, bits;
};

static const struct opt options[] = {
	{ SOLVER_L2 },
	{ ADMM_RHO("0.15") },
	{ "chain", OPT_CHOICE, offsetof(struct params, chain), "ranks",
	  "order of the chain: independent of the network, or along the fastest measured links",
	  .choices = chains },
	{ "rechain", OPT_COUNT, offsetof(struct params, period), "5",
	  "iterations between changes of the chain (D-GADMM); 0: never", .min = 0, .max = 1e9 },
	{ "bits", OPT_COUNT, offsetof(struct params, bits), "0",
	  "bits per weight in a message (Q-GADMM); 0: float32", .min = 0, .max = 16 },
	{ ADMM_TOLERANCE },
	{ ADMM_PASSES },
	{ 0 }
};

enum { SENT, DUAL, VECTORS }; /* SENT: the weights as this rank's neighbours know them */
enum { SIDES = 2 };

struct state {
	struct admm admm;
	struct params params;
	bool head;
	int degree, neighbours[SIDES];
	float *known[SIDES];		    /* the neighbours' SENT */
	unsigned char *messages[SIDES + 1]; /* from each neighbour, then this rank's */
};

static const struct sync_array arrays[] = {
	ADMM_ARRAYS(VECTORS),
	{ SYNC_VECTOR(struct state, known[0]) },
	{ SYNC_VECTOR(struct state, known[1]) },
	{ 0 },
};

static int gadmm_init(void *memory, const void *params, const struct sync_env *env,
		      struct error *err)
{
	struct state *state = memory;

	state->params = *(const struct params *)params;
	if (state->params.chain == CHAIN_LINKS && !env->links && env->world->count > 2)
		return error_set(err, "sync.chain: 'links' requires link measurements; set "
				      "plan.links to a file or 'probe', or sync.chain to 'ranks'");
	admm_init(&state->admm, params, env, VECTORS);
	for (int side = 0; side <= SIDES; side++)
		state->messages[side] = sync_own(env, xcalloc(env->count + 2, sizeof(float)));
	return 0;
}

static size_t message_bytes(size_t count, size_t bits)
{
	return bits ? sizeof(float) + bits_size(count, (unsigned)bits) : count * sizeof(float);
}

/* The time of a message between two members of the world, in the slower direction. */
static double link_cost(const struct state *state, uint32_t a, uint32_t b)
{
	const struct sync_env *env = &state->admm.env;
	size_t from = (size_t)env->host_of[env->world->ranks[a]];
	size_t to = (size_t)env->host_of[env->world->ranks[b]];
	double rate = fmin(links_rate(env->links, from, to), links_rate(env->links, to, from));
	double latency = fmax(0, links_pair(env->links, from, to)->rtt_s / 2);

	if (from == to)
		return 0;
	return latency + (double)message_bytes(env->count, state->params.bits) / fmax(rate, 1);
}

/* Orders the chain from its first member by nearest neighbours. Returns the total cost. */
static double follow_links(const struct state *state, uint32_t *chain, size_t length)
{
	double total = 0;

	for (size_t i = 1; i < length; i++) {
		double best = INFINITY;

		for (size_t j = i; j < length; j++) {
			uint32_t member = chain[j];
			double cost = link_cost(state, chain[i - 1], member);

			if (cost < best) {
				best = cost;
				chain[j] = chain[i];
				chain[i] = member;
			}
		}
		total += best;
	}
	return total;
}

static void rotate_chain(uint32_t *chain, size_t length, size_t first)
{
	for (size_t i = 0; i < length; i++)
		chain[i] = (uint32_t)((first + i) % length);
}

/* A static chain along the links starts at the best member, and a dynamic one at a random one. */
static void order_chain(const struct state *state, size_t step, uint32_t *chain, size_t length)
{
	size_t period = state->params.period, first = 0;
	bool follows = state->params.chain == CHAIN_LINKS && length > 2;
	struct rng rng = rng_make(state->admm.env.seed, RNG_GRAPH, 0, period ? step / period : 0);
	double best = INFINITY;

	for (size_t i = 0; follows && !period && i < length; i++) {
		double cost;

		rotate_chain(chain, length, i);
		cost = follow_links(state, chain, length);
		first = cost < best ? i : first;
		best = fmin(best, cost);
	}
	rotate_chain(chain, length, first);
	if (period)
		rng_shuffle(&rng, chain, length);
	if (follows)
		follow_links(state, chain, length);
}

static void join_chain(struct state *state, size_t step)
{
	const struct group *world = state->admm.env.world;
	SCOPED_FREE uint32_t *chain = xcalloc((size_t)world->count, sizeof(*chain));
	int position = 0;

	order_chain(state, step, chain, (size_t)world->count);
	while (chain[position] != (uint32_t)world->index)
		position++;
	state->head = position % 2 == 0;
	state->degree = 0;
	for (int at = position - 1; at <= position + 1; at += 2)
		if (at >= 0 && at < world->count)
			state->neighbours[state->degree++] = world->ranks[chain[at]];
}

/* Changes are quantised in units of their effect on the loss. Otherwise, the large changes in the
 * weights of rare features would swamp the other weights with noise. */
static double unit_of(const struct state *state, size_t k)
{
	return 1 / sqrt(state->admm.scale[k]);
}

/* A quantised message holds the largest change since `sent`, then each weight's level between
 * minus and plus that radius, rounded stochastically. */
static void encode_weights(const struct state *state, size_t step, const float *weight,
			   const float *sent)
{
	const struct sync_env *env = &state->admm.env;
	struct rng rng = rng_make(env->seed, RNG_COMPRESS, (uint64_t)env->world->index, step);
	size_t bits = state->params.bits;
	unsigned char *message = state->messages[SIDES];
	SCOPED_FREE uint16_t *levels = NULL;
	double top = (double)((1u << bits) - 1);
	float radius = 0;

	if (bits == 0) {
		memcpy(message, weight, message_bytes(env->count, 0));
		return;
	}
	for (size_t k = 0; k < env->count; k++)
		radius = fmaxf(radius, (float)(fabsf(weight[k] - sent[k]) / unit_of(state, k)));
	levels = xcalloc(env->count, sizeof(*levels));
	memcpy(message, &radius, sizeof(radius));
	for (size_t k = 0; k < env->count && radius > 0; k++) {
		double exact =
			fmax(0, (weight[k] - sent[k]) / unit_of(state, k) / radius + 1) / 2 * top;

		levels[k] = (uint16_t)fmin(top, floor(exact + rng_uniform(&rng, k)));
	}
	bits_pack(message + sizeof(radius), levels, env->count, (unsigned)bits);
}

static void decode_weights(const struct state *state, const unsigned char *message, size_t bits,
			   float *known)
{
	size_t count = state->admm.env.count;
	SCOPED_FREE uint16_t *levels = NULL;
	double top = (double)((1u << bits) - 1);
	float radius;

	if (bits == 0) {
		memcpy(known, message, message_bytes(count, 0));
		return;
	}
	memcpy(&radius, message, sizeof(radius));
	levels = xcalloc(count, sizeof(*levels));
	bits_unpack(levels, message + sizeof(radius), count, (unsigned)bits);
	for (size_t k = 0; k < count; k++)
		known[k] += (float)((2 * levels[k] - top) / top * radius * unit_of(state, k));
}

/* Sends a message to the neighbours unless it is NULL, and receives theirs if `receives` is set. */
static int exchange_weights(struct state *state, const void *message, bool receives, size_t bits,
			    struct error *err)
{
	const struct sync_env *env = &state->admm.env;
	uint64_t tag = coll_tag(&(struct coll_call){ env->net, env->world, COLL_PAIRS });
	size_t bytes = message_bytes(env->count, bits), posted = 0;
	struct net_request requests[2 * SIDES];

	for (int side = 0; side < state->degree; side++) {
		int peer = state->neighbours[side];

		if (receives)
			net_post_recv(env->net, peer, tag, state->messages[side], bytes,
				      &requests[posted++]);
		if (message)
			net_post_send(env->net, peer, tag, message, bytes, &requests[posted++]);
		if (message && bits)
			exchange_count_coded(env->exchange, bytes, env->count);
	}
	if (net_wait_all(env->net, requests, posted, err) < 0)
		return -1;
	for (int side = 0; receives && side < state->degree; side++)
		decode_weights(state, state->messages[side], bits, state->known[side]);
	return 0;
}

/* A single rank is its own neighbour, which gives the proximal point method. */
static void solve_locally(struct state *state, size_t step, float *weight)
{
	struct admm *admm = &state->admm;
	size_t count = admm->env.count;
	const float *dual = admm->vectors + DUAL * count;
	float degree = state->degree ? (float)state->degree : 1;
	float rho = (float)(admm->params.rho / sqrt(admm->env.world->count));

	for (size_t k = 0; k < count; k++) {
		float sum = state->degree ? -dual[k] : weight[k];

		for (int side = 0; side < state->degree; side++)
			sum += state->known[side][k];
		admm->centre[k] = sum / degree;
		admm->stiffness[k] = degree * rho * admm->scale[k];
	}
	admm_solve(admm, step, weight);
}

static int gadmm_iterate(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;
	struct admm *admm = &state->admm;
	size_t count = admm->env.count, period = state->params.period, bits = state->params.bits;
	float *sent = admm->vectors + SENT * count, *dual = admm->vectors + DUAL * count;
	bool joins = !admm->begun || (period && step % period == 0);
	int starts = admm_begin(admm, step, err);

	if (starts < 0)
		return -1;
	if (starts)
		memcpy(sent, weight, count * sizeof(*weight));
	if (joins)
		join_chain(state, step);
	if ((joins && exchange_weights(state, sent, true, 0, err) < 0) ||
	    (!state->head && exchange_weights(state, NULL, true, bits, err) < 0))
		return -1;
	solve_locally(state, step, weight);
	encode_weights(state, step, weight, sent);
	decode_weights(state, state->messages[SIDES], bits, sent);
	if (exchange_weights(state, state->messages[SIDES], state->head, bits, err) < 0)
		return -1;
	for (int side = 0; side < state->degree; side++)
		for (size_t k = 0; k < count; k++)
			dual[k] += sent[k] - state->known[side][k];
	admm_end(admm, step);
	return 0;
}

static void gadmm_report(void *memory, struct drift *out)
{
	const struct state *state = memory;
	size_t count = state->admm.env.count;
	const float *sent = state->admm.vectors + SENT * count;
	double apart = 0, size = 0;

	for (int side = 0; side < state->degree; side++)
		for (size_t k = 0; k < count; k++) {
			apart += pow(sent[k] - state->known[side][k], 2);
			size += pow(state->known[side][k], 2);
		}
	out->consensus = size > 0 ? sqrt(apart / size) : 0;
}

static struct sync_memory gadmm_memory(const void *params, const struct sync_sizes *sizes)
{
	struct sync_memory memory = admm_memory(params, sizes);

	memory.arrays += SIDES + 1; /* state.messages */
	return memory;
}

/* With two levels, the rounding error exceeds the change, so it grows in every iteration. */
static int gadmm_check(const void *params, struct error *err)
{
	if (((const struct params *)params)->bits == 1)
		return error_set(err, "sync.bits: gadmm diverges with 1 bit; use 4");
	return 0;
}

static void gadmm_advise(const void *params, const struct sync_conditions *conditions,
			 struct buf *out)
{
	(void)conditions;
	if (((const struct params *)params)->bits == 2)
		buf_addf(out,
			 "with 2 bits, all but the smallest models can diverge; set sync.bits=4");
}

static bool gadmm_wants_links(const void *params)
{
	return ((const struct params *)params)->chain == CHAIN_LINKS;
}

static const struct solver solver = { .iterations = 300,
				      .needs_convex = true,
				      .iterate = gadmm_iterate };

static void gadmm_pattern(const void *params, const struct sync_env *env, struct pattern *out)
{
	(void)params;
	pattern_add_text(out, 1, "neighbours in a chain of %d ranks", env->world->count);
}

const struct sync_strategy sync_gadmm = {
	.entry = { .name = "gadmm",
		   .summary = "solver: ADMM for linear models, between neighbours in a chain",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_RAW_GRADIENTS,
	.own_samples = true,
	.weighs = true,
	.memory = gadmm_memory,
	.planning = { .pattern = gadmm_pattern,
		      .advise = gadmm_advise,
		      .check = gadmm_check,
		      .wants_links = gadmm_wants_links },
	SOLVER_MEMBERS(&solver),
	.init = gadmm_init,
	.report = gadmm_report,
};
