/*
 * CodedReduce: the exact gradient of the global batch, although some children of each node of a
 * tree are late (coded_tree.h). Sums travel up the tree. The root's result travels down, and every
 * rank applies it with its own optimizer.
 *
 * Progress threads queue and forward the results. A rank that finds the result of its step in the
 * queue abandons its computation, and so catches up. Each subtree reports the steps that all of its
 * ranks have taken from their queues, and the root waits before any queue exceeds sync.backlog.
 */
#include "lib/base/scoped.h"
#include "runtime/sync/core/strategy.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "runtime/device/cpu.h"
#include "runtime/model/batch.h"
#include "runtime/sync/coded_tree.h"
#include "runtime/transport/transport.h"

enum { TAG_SUM, TAG_RESULT, TAG_TAKEN };

struct params {
	size_t fanout, stragglers, backlog;
};

static const struct opt options[] = {
	{ "fanout", OPT_COUNT, offsetof(struct params, fanout), "4", "children per tree node",
	  .min = 1, .max = 1e6 },
	{ "stragglers", OPT_COUNT, offsetof(struct params, stragglers), "1",
	  "late children that each node tolerates", .max = 5 },
	{ "backlog", OPT_COUNT, offsetof(struct params, backlog), "16",
	  "steps that a late rank may fall behind", .min = 1, .max = 1e6 },
	{ 0 }
};

/* A message. The score is coded like the gradient, so that it covers the whole batch too. */
struct sum {
	uint64_t step;
	double loss, correct, targets, ignored, padding;
	float grad[];
};

/* Nodes are numbered by rank. */
struct state {
	struct sync_env env;
	struct params params;
	struct coded_node *tree;
	const struct coded_node *node;
	struct coded_range *ranges;
	size_t range_count;
	size_t bytes;	   /* of a sum */
	struct sum *sum;   /* of this subtree */
	struct sum **used; /* [children] the sums being decoded */
	bool *absent;	   /* [children] */
	bool begun;

	/* Guarded by sync_lock. */
	struct sum **results; /* [backlog] by step, from `taken` to `known` */
	size_t taken, known;
	struct sum **sums; /* [children] of step `known`; NULL: not received */
	size_t received;
	size_t *taken_below; /* [children] by all ranks of the child's subtree */
	size_t taken_by_all; /* the minimum of these and `taken` */
};

static bool is_root(const struct state *state)
{
	return state->node == state->tree;
}

static size_t needed(const struct state *state)
{
	return state->node->children - state->node->late;
}

static int send_down(struct state *state, const void *result, struct error *err)
{
	for (size_t i = 0; i < state->node->children; i++)
		if (sync_send_payload(state->env.sync, (int)(state->node->first + i), TAG_RESULT,
				      result, state->bytes, err) < 0)
			return -1;
	return 0;
}

/* Under sync_lock. Tells the parent if the slowest rank of this subtree has advanced. */
static int report_taken(struct state *state, struct error *err)
{
	uint64_t least = state->taken;

	for (size_t i = 0; i < state->node->children; i++)
		least = numbers_min(least, state->taken_below[i]);
	if (least == state->taken_by_all)
		return 0;
	state->taken_by_all = least;
	if (is_root(state))
		return 0;
	return sync_send(state->env.sync, (int)state->node->parent, TAG_TAKEN, &least,
			 sizeof(least), err);
}

static struct sum *copy_sum(const struct state *state, const void *bytes)
{
	return memcpy(xaligned(state->bytes), bytes, state->bytes);
}

/* Under sync_lock. Queues the result of step `known`, and passes it on. */
static int add_result(struct state *state, const void *bytes, struct error *err)
{
	state->results[state->known++ % state->params.backlog] = copy_sum(state, bytes);
	for (size_t i = 0; i < state->node->children; i++)
		free(TAKE(state->sums[i]));
	state->received = 0;
	return send_down(state, bytes, err);
}

/* Sending fails only if a peer is lost, which the training thread notices when it waits. */
static void coded_serve(void *memory, int peer, uint64_t tag, const void *bytes, size_t length)
{
	struct state *state = memory;
	size_t child = (size_t)peer - state->node->first;
	uint64_t step;

	if (length != (tag == TAG_TAKEN ? sizeof(step) : state->bytes) ||
	    (tag != TAG_RESULT && child >= state->node->children)) {
		sync_reject(state->env.sync, peer, "summing coded gradients");
		return;
	}
	memcpy(&step, bytes, sizeof(step));
	if (tag == TAG_RESULT) {
		add_result(state, bytes, IGNORE_ERROR);
	} else if (tag == TAG_TAKEN && step > state->taken_below[child]) {
		state->taken_below[child] = step;
		report_taken(state, IGNORE_ERROR);
	} else if (tag == TAG_SUM && step == state->known && state->received < needed(state)) {
		state->sums[child] = copy_sum(state, bytes);
		state->received++;
	}
	sync_wake(state->env.sync);
}

static bool has_result(const void *memory)
{
	const struct state *state = memory;

	return state->known > state->taken;
}

static bool has_sums_or_result(const void *memory)
{
	const struct state *state = memory;

	return state->received == needed(state) || has_result(state);
}

static bool queues_have_room(const void *memory)
{
	const struct state *state = memory;

	return state->known - state->taken_by_all < state->params.backlog;
}

/* Under sync_lock. */
static int wait_until(struct state *state, bool (*holds)(const void *state), struct error *err)
{
	return sync_wait(state->env.sync, holds, state, INFINITY, err) < 0 ? -1 : 0;
}

static bool is_late(struct state *state)
{
	bool late;

	sync_lock(state->env.sync);
	late = has_result(state);
	sync_unlock(state->env.sync);
	return late;
}

static void accumulate(struct state *state, double factor, const struct sum *score,
		       const float *grad)
{
	state->sum->loss += factor * score->loss;
	state->sum->correct += factor * score->correct;
	state->sum->targets += factor * score->targets;
	state->sum->ignored += factor * score->ignored;
	state->sum->padding += factor * score->padding;
	cpu_axpy(state->sum->grad, (float)factor, grad, state->env.count);
}

static int add_own(struct state *state, size_t step, const float *grad, struct error *err)
{
	for (size_t i = 0; i < state->range_count && !is_late(state); i++) {
		const struct coded_range *range = &state->ranges[i];
		struct score score = { 0 };

		if (state->env.batch.gradient(state->env.loss_arg, step, range->first, range->count,
					      &score, err) < 0)
			return -1;
		accumulate(state, range->coefficient,
			   &(struct sum){ .loss = score.loss_sum,
					  .correct = (double)score.correct,
					  .targets = (double)score.count,
					  .ignored = (double)score.ignored,
					  .padding = (double)score.padding },
			   grad);
	}
	return 0;
}

/* Returns 1 if the sum of the subtree is complete, or 0 if it is no longer needed. */
static int add_children(struct state *state, struct error *err)
{
	size_t children = state->node->children;
	int complete;

	sync_lock(state->env.sync);
	complete = wait_until(state, has_sums_or_result, err) < 0 ? -1 : !has_result(state);
	for (size_t i = 0; i < children && complete > 0; i++) {
		state->used[i] = state->sums[i];
		state->absent[i] = !state->sums[i];
		state->sums[i] = NULL;
	}
	sync_unlock(state->env.sync);
	for (size_t i = 0; i < children && complete > 0; i++) {
		if (state->used[i])
			accumulate(state, coded_factor(state->tree, state->node, state->absent, i),
				   state->used[i], state->used[i]->grad);
		free(state->used[i]);
	}
	return complete;
}

static int send_sum(struct state *state, struct error *err)
{
	int status;

	if (!is_root(state))
		return sync_send_payload(state->env.sync, (int)state->node->parent, TAG_SUM,
					 state->sum, state->bytes, err);
	sync_lock(state->env.sync);
	status = wait_until(state, queues_have_room, err);
	if (status == 0)
		status = add_result(state, state->sum, err);
	sync_unlock(state->env.sync);
	return status;
}

static int take_result(struct state *state, float *grad, struct score *score, struct error *err)
{
	SCOPED_FREE struct sum *result = NULL;
	int status = -1;

	sync_lock(state->env.sync);
	if (wait_until(state, has_result, err) == 0) {
		result = state->results[state->taken++ % state->params.backlog];
		status = report_taken(state, err);
	}
	sync_unlock(state->env.sync);
	if (!result)
		return -1;
	memcpy(grad, result->grad, state->env.count * sizeof(*grad));
	if (is_root(state))
		*score = (struct score){ .loss_sum = result->loss,
					 .correct = (size_t)llround(result->correct),
					 .count = (size_t)llround(result->targets),
					 .ignored = (size_t)llround(result->ignored),
					 .padding = (size_t)llround(result->padding) };
	return status;
}

static int coded_compute(void *memory, size_t step, float *grad, struct score *score,
			 struct error *err)
{
	struct state *state = memory;
	int complete;

	/* No rank sends anything before all can receive. */
	if (!state->begun && coll_barrier(state->env.net, state->env.world, err) < 0)
		return -1;
	state->begun = true;
	memset(state->sum, 0, state->bytes);
	state->sum->step = step;
	if (add_own(state, step, grad, err) < 0)
		return -1;
	complete = add_children(state, err);
	if (complete < 0 || (complete && send_sum(state, err) < 0))
		return -1;
	return take_result(state, grad, score, err);
}

static int coded_init(void *memory, const void *params, const struct sync_env *env,
		      struct error *err)
{
	struct state *state = memory;
	size_t rank = (size_t)net_rank(env->net), children;

	(void)err;
	state->env = *env;
	state->params = *(const struct params *)params;
	state->tree = sync_own(env, coded_tree((size_t)env->world->count, state->params.fanout,
					       state->params.stragglers));
	state->node = &state->tree[rank];
	state->ranges = sync_own(env, coded_ranges(state->tree, rank, env->batch.size,
						   env->batch.most, &state->range_count));
	children = state->node->children;
	state->bytes = sizeof(struct sum) + env->count * sizeof(float);
	state->sum = sync_own(env, xaligned(state->bytes));
	state->used = sync_own(env, xcalloc(children, sizeof(*state->used)));
	state->absent = sync_own(env, xcalloc(children, sizeof(*state->absent)));
	state->results = sync_own(env, xcalloc(state->params.backlog, sizeof(*state->results)));
	state->taken = state->known = state->taken_by_all = env->budget.first;
	state->sums = sync_own(env, xcalloc(children, sizeof(*state->sums)));
	state->taken_below = sync_own(env, xcalloc(children, sizeof(*state->taken_below)));
	for (size_t i = 0; i < children; i++)
		state->taken_below[i] = env->budget.first;
	return 0;
}

static void coded_fini(void *memory)
{
	struct state *state = memory;

	for (size_t step = state->taken; step < state->known; step++)
		free(state->results[step % state->params.backlog]);
	for (size_t i = 0; i < state->node->children; i++)
		free(state->sums[i]);
}

static int coded_check(const void *params, struct error *err)
{
	const struct params *given = params;

	if (given->stragglers < given->fanout || given->fanout == 0)
		return 0;
	return error_set(err, "sync.stragglers: %zu must be less than sync.fanout (%zu)",
			 given->stragglers, given->fanout);
}

static void coded_advise(const void *params, const struct sync_conditions *conditions,
			 struct buf *out)
{
	const struct params *given = params;

	if (conditions->ranks < given->stragglers + 2)
		buf_addf(out,
			 "%zu ranks tolerate only %zu late ranks; sync.stragglers=%zu needs at "
			 "least %zu",
			 conditions->ranks, conditions->ranks - 2, given->stragglers,
			 given->stragglers + 2);
}

/* A parent holds the result, and a message to or from each child. Each step that a late rank
 * falls behind adds another result. */
static struct sync_memory coded_memory(const void *params, const struct sync_sizes *sizes)
{
	const struct params *given = params;

	return (struct sync_memory){ .arrays = 1, /* `sum` */
				     .messages = 1 + (double)numbers_min(given->fanout,
									 sizes->ranks - 1) };
}

const struct sync_strategy sync_coded_reduce = {
	.entry = { .name = "coded_reduce",
		   .summary = "bsp with redundant gradients, which does not wait for stragglers",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.payload = SYNC_PAYLOAD_RAW_GRADIENTS,
	.replicated = true,
	.memory = coded_memory,
	.planning = { .advise = coded_advise, .check = coded_check },
	.init = coded_init,
	.compute = coded_compute,
	.serve = coded_serve,
	.fini = coded_fini,
};
