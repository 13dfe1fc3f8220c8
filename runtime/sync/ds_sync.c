/*
 * Divide and shuffle: the ranks of a group average their weights, and the groups change from step
 * to step, so that updates reach all ranks within a few steps, while no group waits for links that
 * it does not use. Wang et al., "Divide-and-Shuffle Synchronization for Distributed Machine
 * Learning", INFOCOM 2022, arXiv 2007.03298. With weights X, one column per rank, the group means
 * W_t and the updates G:
 *
 *	step_then_average	X(t+1) = W_t (X_t - G(X_t))
 *	average_then_step	the same, with the groups one step ahead
 *	overlap			X(t+1) = W_t X_t - G(X_t)
 *
 * In each of them, the mean over all ranks moves by the mean of the updates. If the plan keeps its
 * groups together as islands (lib/plan/plan_islands.c), streaming rounds replace all of this.
 */
#include "runtime/sync/core/strategy.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/plan/pattern.h"
#include "lib/plan/plan.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/exchange.h"
#include "runtime/exchange/offload.h"
#include "runtime/sync/gossip/ds_schedule.h"
#include "runtime/sync/rounds/reference.h"
#include "runtime/sync/rounds/streaming.h"

enum variant { STEP_THEN_AVERAGE, AVERAGE_THEN_STEP, OVERLAP };
enum { GROUP = 2 }; /* group id of all groups: a rank is in one at a time */

struct params {
	int variant; /* enum variant */
	bool momentum;
	struct ds_schedule_params schedule;
	size_t replan;
	int islands; /* index in island_choices */
};

static const char *const variant_names[] = { "step_then_average", "average_then_step", "overlap",
					     NULL };

static const char *const island_choices[] = { "none", "planned", NULL };

static const struct opt options[] = {
	{ "variant", OPT_CHOICE, offsetof(struct params, variant), "step_then_average",
	  "order of the update and the average within a step", .choices = variant_names },
	{ "momentum", OPT_BOOL, offsetof(struct params, momentum), "no",
	  "also average the optimizer state" },
	{ "schedule", OPT_CHOICE, offsetof(struct params, schedule.kind), "planned",
	  "how the groups are chosen in each step", .choices = ds_schedule_names },
	{ "radix", OPT_COUNTS, offsetof(struct params, schedule.radix), "",
	  "group sizes of successive steps", .min = 2, .max = 65535 },
	{ "group", OPT_COUNT, offsetof(struct params, schedule.group), "2",
	  "group size for the random and rotating schedules", .min = 2, .max = 65535 },
	{ "replan", OPT_COUNT, offsetof(struct params, replan), "50",
	  "slow steps after which the run measures the links and plans again; 0: never", .min = 0,
	  .max = 1e6 },
	{ "islands", OPT_CHOICE, offsetof(struct params, islands), "planned",
	  "whether the plan may keep groups together, which then sum their gradients exactly",
	  .choices = island_choices },
	{ 0 }
};

struct state {
	struct sync_env env;
	enum variant variant;
	struct ds_schedule schedule;
	struct references references; /* one for each phase */
	size_t blocks; /* averaged arrays: the weights, and the optimizer state if requested */
	float *fused;  /* [blocks * count]; NULL: the weights are averaged where they are */
};

static const struct sync_array arrays[] = {
	{ SYNC_LIST(struct state, references, references_list) },
	{ 0 },
};

static bool wants_plan(const void *params)
{
	return ds_schedule_wants_plan(&((const struct params *)params)->schedule);
}

static size_t replan_steps(const void *params)
{
	return wants_plan(params) ? ((const struct params *)params)->replan : 0;
}

static bool allows_islands(const struct params *given)
{
	return given->islands && given->variant == STEP_THEN_AVERAGE && !given->momentum &&
	       wants_plan(given);
}

/* Averages that overlap with the step's computation cost nothing until that ends. */
static void configure_plan(const void *params, struct plan_env *env)
{
	const struct params *given = params;

	env->momentum = given->momentum;
	env->ds_overlap = given->variant == OVERLAP;
	env->islands = allows_islands(given);
}

static void ds_sync_specialise(const void *params, struct sync_strategy *copy)
{
	const struct params *given = params;

	copy->in_slices = given->variant == OVERLAP && wants_plan(given);
	copy->planning.any_order = wants_plan(given);
	copy->changes_slots = given->momentum;
	copy->follows = !copy->changes_slots;
}

static int islands_init(void *memory, const void *params, const struct sync_env *env,
			struct error *err)
{
	struct streaming_params stream = { .round.period = (size_t)env->plan->schedule.phases,
					   .fragments = 1,
					   .islands = ISLANDS_PLANNED };

	(void)params;
	return streaming_init(memory, &stream,
			      &(struct streaming_rule){ .lr = 1, .keeps_error = true }, env, err);
}

static void ds_sync_follow_plan(const void *params, const struct plan *plan,
				struct sync_strategy *copy)
{
	if (!plan->islands || !allows_islands(params))
		return;
	streaming_specialise(&(struct streaming_params){ .islands = ISLANDS_PLANNED }, copy);
	copy->init = islands_init;
	copy->weighs = copy->pools = true;
	copy->follows = false;
}

/* Groups that never repeat have no reference for compression. */
static int prepare_references(struct state *state, const struct params *given, struct error *err)
{
	if (given->momentum)
		return error_set(err, "sync.momentum: optimizer state cannot be averaged with "
				      "compression; remove this key, or set compress.scheme: none");
	if (!state->schedule.fixed.phases)
		return error_set(err, "sync.schedule: random groups do not support compression; "
				      "use another schedule, or set compress.scheme: none");
	state->references = references_new(&state->env, (size_t)state->schedule.fixed.phases);
	return 0;
}

static int ds_sync_init(void *memory, const void *params, const struct sync_env *env,
			struct error *err)
{
	struct state *state = memory;
	const struct params *given = params;

	state->env = *env;
	state->variant = (enum variant)given->variant;
	state->blocks = 1 + (given->momentum ? env->slot_count : 0);
	if (ds_schedule_init(&state->schedule, &given->schedule, env, err) < 0)
		return -1;
	if (exchange_is_lossy(env->exchange) && prepare_references(state, given, err) < 0)
		return -1;
	if (state->blocks > 1 || state->variant == OVERLAP)
		state->fused = sync_own(env, xaligned(state->blocks * env->count * sizeof(float)));
	if (state->variant == OVERLAP && env->common) /* or first averages would need floats */
		sync_allow_offload(env, true);
	return 0;
}

/* This rank's group in a step. */
static struct group group_at(struct state *state, size_t step)
{
	const struct group *world = state->env.world;
	const struct partition *partition = ds_schedule_at(&state->schedule, step);
	struct group group = { .id = GROUP, .cost = world->cost };

	group.index =
		partition_group(partition, world->ranks[world->index], &group.ranks, &group.count);
	return group;
}

static void ds_sync_gather(struct state *state, const float *weight)
{
	size_t count = state->env.count;

	memcpy(state->fused, weight, count * sizeof(float));
	for (size_t i = 1; i < state->blocks; i++)
		memcpy(state->fused + i * count, state->env.slots[i - 1], count * sizeof(float));
}

/* x[blocks * count] becomes the mean over this rank's group. Optimizer state is copied next to the
 * weights only for uncompressed averages. */
static int average_in_group(struct state *state, size_t step, float *x, struct error *err)
{
	const struct sync_env *env = &state->env;
	size_t phases = (size_t)state->schedule.fixed.phases;
	struct group group = group_at(state, step);

	if (group.count == 1)
		return 0;
	if (state->blocks > 1 || phases == 0)
		return exchange_mean(env->exchange, &group, step, 0, x, state->blocks * env->count,
				     err);
	return reference_average(&state->references, env, &group, step % phases, step, x, err);
}

/* Keeps the change by a step's average, to be added to the change by its update. */
static int ds_sync_average(void *memory, size_t step, const float *weight, struct error *err)
{
	struct state *state = memory;
	size_t count = state->env.count;

	if (state->variant != OVERLAP)
		return 0;
	ds_sync_gather(state, weight);
	if (average_in_group(state, step, state->fused, err) < 0)
		return -1;
	cpu_axpy(state->fused, -1, weight, count);
	for (size_t i = 1; i < state->blocks; i++)
		cpu_axpy(state->fused + i * count, -1, state->env.slots[i - 1], count);
	return 0;
}

static void add_average(struct state *state, float *weight)
{
	size_t count = state->env.count;

	cpu_add(weight, state->fused, count);
	for (size_t i = 1; i < state->blocks; i++)
		cpu_add(state->env.slots[i - 1], state->fused + i * count, count);
}

/* Has the GPU add the average, and prepare the weights for that of step `next`. */
static int add_on_device(const struct state *state, size_t next, struct error *err)
{
	const struct references *references = &state->references;
	size_t count = state->env.count;

	if (offload_add(state->env.exchange, 0, count, state->fused, err) < 0)
		return -1;
	return offload_send(state->env.exchange, 0, count,
			    references->x + next % references->groups * count, 1, err);
}

static int average_now(struct state *state, size_t step, float *weight, struct error *err)
{
	size_t count = state->env.count;

	if (!state->fused)
		return average_in_group(state, step, weight, err);
	ds_sync_gather(state, weight);
	if (average_in_group(state, step, state->fused, err) < 0)
		return -1;
	memcpy(weight, state->fused, count * sizeof(float));
	for (size_t i = 1; i < state->blocks; i++)
		memcpy(state->env.slots[i - 1], state->fused + i * count, count * sizeof(float));
	return 0;
}

static int ds_sync_weights(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;

	if (state->variant != OVERLAP)
		return average_now(state, step + (state->variant == AVERAGE_THEN_STEP), weight,
				   err);
	if (offload_has_weights(state->env.exchange))
		return add_on_device(state, step + 1, err);
	add_average(state, weight);
	return 0;
}

static void ds_sync_fini(void *memory)
{
	struct state *state = memory;

	ds_schedule_release(&state->schedule);
}

static void ds_sync_advise(const void *params, const struct sync_conditions *conditions,
			   struct buf *out)
{
	(void)params;
	if (conditions->uneven_labels && conditions->ranks > 3)
		buf_addf(out, "on non-IID data, the ranks' weights drift apart, which can lower "
			      "accuracy by several percentage points; set sync.strategy=bsp");
}

/* Compression adds a reference for each phase, and the difference of exchange_average. A plan
 * has two phases, unless the ranks form one group. With an adaptive optimizer, it may have islands.
 */
static struct sync_memory ds_sync_memory(const void *params, const struct sync_sizes *sizes)
{
	const struct params *given = params;
	size_t phases = given->schedule.radix.count, copies = given->variant == OVERLAP;

	if (phases == 0)
		phases = sizes->ranks > 3 ? 2 : 1;
	if (given->momentum && sizes->slots)
		copies = 1 + sizes->slots;
	if (sizes->lossy)
		copies += phases + (sizes->ranks > 1);
	return (struct sync_memory){ .arrays = (double)copies,
				     .messages =
					     allows_islands(given) && sizes->slots > 1 ? 3 : 0 };
}

static void ds_sync_pattern(const void *params, const struct sync_env *env, struct pattern *out)
{
	const struct params *given = params;
	SCOPED(ds_schedule_release) struct ds_schedule schedule = { 0 };

	if (ds_schedule_init(&schedule, &given->schedule, env, IGNORE_ERROR) < 0)
		return; /* the ranks report it */
	if (schedule.fixed.phases)
		pattern_add_schedule(out, &schedule.fixed);
	else
		pattern_add_text(out, 1, "new random groups of %d ranks", schedule.drawn.sizes[0]);
}

const struct sync_strategy sync_ds_sync = {
	.entry = { .name = "ds_sync",
		   .summary = "divide and shuffle: averages weights in changing groups",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_GROUP_DELTAS,
	.own_samples = true,
	.memory = ds_sync_memory,
	.planning = { .pattern = ds_sync_pattern,
		      .imply = ds_schedule_imply,
		      .advise = ds_sync_advise,
		      .wants_plan = wants_plan,
		      .replan_steps = replan_steps,
		      .configure = configure_plan },
	.specialise = ds_sync_specialise,
	.follow_plan = ds_sync_follow_plan,
	.init = ds_sync_init,
	.average = ds_sync_average,
	.weights = ds_sync_weights,
	.fini = ds_sync_fini,
};
