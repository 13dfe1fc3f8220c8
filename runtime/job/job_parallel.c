/* The section `parallel` of a recipe, and the position of each rank. */
#include "runtime/job/job_parallel.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/units.h"
#include "lib/config/setting.h"
#include "runtime/job/job.h"

enum { MOST_PARTS = 1024 };

static const char *const wires[] = { "fp32", "bf16", NULL };
static const char *const shards[] = { "none", "optimizer", NULL };

#define ROW(field) offsetof(struct parallel_params, field)

const struct opt parallel_options[] = {
	{ "stages", OPT_TEXT, ROW(stages), "1",
	  "number of pipeline stages; auto: the fastest layout that fits" },
	{ "blocks", OPT_COUNTS, ROW(blocks), "",
	  "transformer blocks of each stage; default: planned" },
	{ "order", OPT_COUNTS, ROW(order), "",
	  "ranks in the order of replicas and stages; default: planned" },
	{ "wire", OPT_CHOICE, ROW(wire), "fp32", "format of the activations between stages",
	  .choices = wires },
	{ "tensor", OPT_COUNT, ROW(tensor), "1", "number of ranks that split each matrix", .min = 1,
	  .max = MOST_PARTS },
	{ "shard", OPT_CHOICE, ROW(shard), "none", "state that is divided among the replicas",
	  .choices = shards },
	{ 0 }
};

size_t job_stages(const struct job *job)
{
	uint64_t stages;

	if (!job->parallel.stages)
		return 1;
	return units_count(&stages, job->parallel.stages, IGNORE_ERROR) < 0 ? 0 : (size_t)stages;
}

size_t job_part_batch(const struct job *job, size_t samples)
{
	size_t most = job->params.micro_batch;

	if (most == 0 && job_stages(job) != 1)
		most = 1;
	return most && most < samples ? most : samples;
}

static size_t tensor_ranks(const struct job *job)
{
	return job->parallel.tensor ? job->parallel.tensor : 1;
}

static size_t member_count(const struct job *job, size_t world)
{
	return job_method(job)->splits_model ? world : tensor_ranks(job);
}

bool job_has_layout(const struct job *job)
{
	return job_stages(job) != 1 || tensor_ranks(job) > 1;
}

size_t job_sync_world(const struct job *job, size_t world)
{
	return job_stages(job) ? world / (job_stages(job) * tensor_ranks(job)) : world;
}

bool job_divides_model(const struct job *job)
{
	return job_has_layout(job) || job_method(job)->splits_model;
}

const char *job_dividing_key(const struct job *job)
{
	if (job_method(job)->splits_model)
		return "sync.strategy";
	return job_stages(job) != 1 ? "parallel.stages" : "parallel.tensor";
}

bool job_divides_state(const struct job *job)
{
	return job_divides_model(job) || job->parallel.shard != PARALLEL_SHARD_NONE;
}

void job_parallel_check(const struct job *job, const struct settings *given,
			const struct settings *resolved, struct problems *problems)
{
	const struct parallel_params *parallel = &job->parallel;
	size_t stages = job_stages(job);

	(void)given;
	if (!parallel->stages)
		return;
	if ((stages == 0 && strcmp(parallel->stages, "auto") != 0) || stages > MOST_PARTS)
		problems_add(problems, settings_find(resolved, "parallel.stages")->value_location,
			     "parallel.stages: expected auto or a number from 1 to %d, not '%s'",
			     MOST_PARTS, parallel->stages);
	else if (stages == 0 && parallel->order.count)
		problems_add(problems, settings_find(resolved, "parallel.order")->value_location,
			     "parallel.order: requires a number in parallel.stages, not auto");
	else if (parallel->blocks.count && parallel->blocks.count != stages)
		problems_add(problems, settings_find(resolved, "parallel.blocks")->value_location,
			     "parallel.blocks: has %zu numbers, but parallel.stages is %s; to have "
			     "them planned, use --set 'parallel.blocks=[]'",
			     parallel->blocks.count, parallel->stages);
}

static bool is_permutation(const struct opt_counts *order, size_t world)
{
	bool *seen = xcalloc(world, sizeof(*seen)), valid = order->count == world;

	for (size_t i = 0; i < order->count && valid; i++) {
		valid = order->values[i] < world && !seen[order->values[i]];
		if (valid)
			seen[order->values[i]] = true;
	}
	free(seen);
	return valid;
}

int job_parallel_check_world(const struct job *job, size_t world, struct error *err)
{
	size_t stages = job_stages(job), replica = stages * tensor_ranks(job);

	if (stages == 0)
		return error_set(err, "internal error: parallel.stages has not been planned");
	if (world % replica != 0)
		return error_set(
			err,
			"parallel.stages (%zu) times parallel.tensor (%zu) must divide the "
			"number of ranks (%zu)",
			stages, tensor_ranks(job), world);
	if (job->parallel.order.count && !is_permutation(&job->parallel.order, world))
		return error_set(err,
				 "parallel.order must list each rank from 0 to %zu once; to have "
				 "it planned, use --set 'parallel.order=[]'",
				 world - 1);
	return 0;
}

size_t job_replicas(const struct job *job, size_t world)
{
	return world / (job_stages(job) * member_count(job, world));
}

struct position job_position(const struct job *job, size_t rank, size_t world)
{
	const struct opt_counts *order = &job->parallel.order;
	struct position position = { .count = { job_replicas(job, world), job_stages(job),
						member_count(job, world) } };
	size_t at = order->count ? 0 : rank;

	while (order->count && order->values[at] != rank)
		at++;
	for (size_t axis = AXES; axis-- > 0; at /= position.count[axis])
		position.index[axis] = at % position.count[axis];
	return position;
}

size_t job_rank_at(const struct job *job, const struct position *position)
{
	const struct opt_counts *order = &job->parallel.order;
	size_t at = 0;

	for (enum axis axis = 0; axis < AXES; axis++)
		at = at * position->count[axis] + position->index[axis];
	return order->count ? order->values[at] : at;
}

size_t position_world(const struct position *position)
{
	size_t world = 1;

	for (enum axis axis = 0; axis < AXES; axis++)
		world *= position->count[axis];
	return world;
}

size_t job_optimizer_shards(const struct job *job, size_t replicas)
{
	return job->parallel.shard == PARALLEL_SHARD_OPTIMIZER ? replicas : 1;
}

int *job_line(const struct job *job, const struct position *position, enum axis axis)
{
	int *ranks = xcalloc(position->count[axis], sizeof(*ranks));
	struct position at = *position;

	for (at.index[axis] = 0; at.index[axis] < at.count[axis]; at.index[axis]++)
		ranks[at.index[axis]] = (int)job_rank_at(job, &at);
	return ranks;
}

struct model_part job_model_part(const struct job *job, const struct position *position)
{
	return (struct model_part){ .stage = position->index[AXIS_STAGE],
				    .stages = position->count[AXIS_STAGE],
				    .blocks = job->parallel.blocks.count
						      ? job->parallel.blocks.values
						      : NULL,
				    .member = position->index[AXIS_TENSOR],
				    .members = position->count[AXIS_TENSOR] };
}
