/* Collectives of the ranks that hold one model's training state between them. */
#include "runtime/train/parallel.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "lib/base/wire.h"
#include "runtime/device/kernels.h"
#include "runtime/gpu/gpu.h"
#include "runtime/gpu/gpu_blas.h"
#include "runtime/job/job.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_parallel.h"
#include "runtime/train/activity.h"
#include "runtime/transport/transport.h"

enum { SHARDS = (1 << 13) + 8 }; /* a group id that no other group has */

static int sum_doubles(struct net *net, const struct group *group, double *x, size_t count,
		       struct error *err)
{
	SCOPED_FREE size_t *starts = xcalloc(2 * (size_t)group->count, sizeof(*starts));
	size_t *lengths = starts + group->count;
	SCOPED_BUF struct buf mine = { 0 };
	SCOPED_FREE unsigned char *all = NULL;

	for (size_t j = 0; j < count; j++) {
		wire_put_f64(&mine, x[j]);
		x[j] = 0;
	}
	if (coll_allgather_bytes(net, group, mine.data, mine.length, &all, starts, lengths, err) <
	    0)
		return -1;
	for (int i = 0; i < group->count; i++) {
		struct wire wire = wire_reader(all + starts[i], lengths[i]);

		for (size_t j = 0; j < count; j++)
			x[j] += wire_get_f64(&wire);
	}
	return 0;
}

bool parallel_sum(struct parallel *parallel, const struct group *group, double *x, size_t count)
{
	struct activity_pause pause;

	if (group->count == 1 || parallel->failed)
		return !parallel->failed;
	pause = activity_pause(parallel->activity);
	parallel->failed = sum_doubles(parallel->net, group, x, count, &parallel->error) < 0;
	parallel->waited_s += activity_resume(&pause);
	return !parallel->failed;
}

bool parallel_convert(struct parallel *parallel, const struct group *group,
		      enum placement_kind from, enum placement_kind to, float *x, size_t count)
{
	struct activity_pause pause;

	if (parallel->failed)
		return false;
	pause = activity_pause(parallel->activity);
	parallel->failed =
		coll_convert(parallel->net, group, from, to, x, count, &parallel->error) < 0;
	parallel->waited_s += activity_resume(&pause);
	return !parallel->failed;
}

int parallel_check(const struct parallel *parallel, struct error *err)
{
	if (!parallel->failed)
		return 0;
	*err = parallel->error;
	return -1;
}

int parallel_init(struct parallel *parallel, struct backend *backend, const struct backend_env *env,
		  struct error *err)
{
	const struct position *position = &env->position;
	struct backend_layout *layout = &backend->layout;

	*parallel = (struct parallel){ .activity = env->activity,
				       .warn = env->warn,
				       .warn_arg = env->warn_arg };
	if (env->job->parallel.shard != PARALLEL_SHARD_NONE && position->count[AXIS_REPLICA] > 1) {
		parallel->replicas = job_line(env->job, position, AXIS_REPLICA);
		parallel->shards = (struct group){ .ranks = parallel->replicas,
						   .count = (int)env->world,
						   .index = (int)env->rank,
						   .id = SHARDS };
		layout->sharded = true;
		layout->slot_first = slice_start(model_count(backend->model), env->world, env->rank,
						 &layout->slot_count);
		backend->velocity = NULL;
	}
	if (position->count[AXIS_STAGE] <= 1 && position->count[AXIS_TENSOR] <= 1)
		return 0;
	/* model_whole would not do: it has all stages, but only this member's part of a matrix. */
	layout->member = position->index[AXIS_TENSOR];
	return job_model_outline(&layout->whole, env->job, env->train, err);
}

void parallel_join(struct parallel *parallel, const struct backend_peers *peers)
{
	parallel->net = peers->all;
	parallel->stages = peers->stages;
	parallel->members = peers->members;
	parallel->shards.cost = peers->world->cost;
}

void parallel_release(struct parallel *parallel)
{
	free(parallel->replicas);
}

static bool sum_span(void *arg, enum optim_span span, double *x, size_t count)
{
	struct parallel *parallel = arg;

	if (span == OPTIM_SPAN_SHARDS)
		return parallel_sum(parallel, &parallel->shards, x, count);
	return parallel_sum(parallel, parallel->members, x, count) &&
	       (span == OPTIM_SPAN_TENSOR || parallel_sum(parallel, parallel->stages, x, count));
}

struct optim_peers parallel_optim_peers(struct parallel *parallel)
{
	return (struct optim_peers){ sum_span, parallel,
				     .duplicates = parallel->members->index > 0 };
}

int parallel_gather_shards(struct parallel *parallel, struct backend *backend, struct error *err)
{
	struct sync_range all = { .count = model_count(backend->model), .writes = true };

	if (!parallel->replicas || all.count == 0)
		return 0;
	if (backend_lend(backend, &all, err) < 0)
		return -1;
	parallel_convert(parallel, &parallel->shards, PLACEMENT_SPLIT, PLACEMENT_BROADCAST,
			 backend->weight, all.count);
	return parallel_check(parallel, err);
}

static bool sum_over_members(void *arg, float *x, size_t count, bool derivatives)
{
	struct parallel *parallel = arg;

	(void)derivatives;
	return parallel_convert(parallel, parallel->members, PLACEMENT_PARTIAL, PLACEMENT_BROADCAST,
				x, count);
}

static void warn_of_hosts(const struct parallel *parallel)
{
	const struct group *group = parallel->members;
	const char *own = net_host(parallel->net, group->ranks[0]);
	struct error warning;

	for (int i = 1; i < group->count && group->index == 0 && parallel->warn; i++) {
		const char *other = net_host(parallel->net, group->ranks[i]);

		if (strcmp(own, other) == 0)
			continue;
		error_set(&warning,
			  "parallel.tensor: matrices are split between hosts %s and %s, which must "
			  "exchange activations four times per block; parallel.stages is usually "
			  "much faster",
			  own, other);
		parallel->warn(parallel->warn_arg, warning.text);
		return;
	}
}

/* True if the replicas only add up their gradients, in an order that is the same for all members.
 * NCCL and hierarchical sums choose the order by the hardware. */
static bool only_sums_in_order(const struct job *job, size_t replicas, const struct gpu *gpu)
{
	return job_only_sums(job) &&
	       (replicas == 1 || (!gpu && job->sync_params.allreduce != COLL_HIERARCHICAL));
}

/*
 * Each member computes the gradients of the replicated tensors from the same activations, so equal
 * devices keep equal copies without any exchange. Unequal devices, and strategies or compressors
 * that adapt to timing or to the split tensors, break that symmetry.
 */
int parallel_join_members(struct parallel *parallel, struct backend *backend, const struct job *job,
			  const struct gpu *gpu, struct error *err)
{
	struct net *net = parallel->net;
	int format = gpu ? (int)gpu_precision(gpu) : -1;
	char device[2 * GPU_NAME] = "";
	bool same_format, same_device;

	snprintf(device, sizeof(device), "%s %s %d", kernels()->isa, gpu ? gpu_name(gpu) : "",
		 gpu && gpu_blas(gpu) ? gpu_blas(gpu)->version : 0);
	if (coll_equal(net, parallel->members, &format, sizeof(format), &same_format, err) < 0 ||
	    coll_equal(net, parallel->members, device, sizeof(device), &same_device, err) < 0)
		return -1;
	if (!same_format) /* they would pad and recompute differently */
		return error_set(err, "parallel.tensor: the ranks that split a matrix must all use "
				      "CPUs, or all use GPUs with the same precision; give each "
				      "rank a GPU, or set train.device: cpu");
	backend->drifts = !same_device ||
			  !only_sums_in_order(job, job_replicas(job, (size_t)net_world(net)), gpu);
	warn_of_hosts(parallel);
	parallel->peers = (struct model_peers){ sum_over_members, parallel };
	model_set_members(backend->model, &parallel->peers);
	return 0;
}

int parallel_reconcile(const struct parallel *parallel, struct backend *backend, struct error *err)
{
	size_t count;
	const struct tensor *tensors = model_tensors(backend->model, &count);

	for (size_t i = 0; i < count; i++) {
		struct sync_range range = { .offset = tensors[i].offset,
					    .writes = parallel->members->index > 0 };

		for (; i < count && tensors[i].placement.kind != PLACEMENT_SPLIT; i++)
			range.count += tensors[i].count;
		if (range.count > 0 && (backend_lend(backend, &range, err) < 0 ||
					coll_broadcast(parallel->net, parallel->members, 0,
						       backend->weight + range.offset,
						       range.count * sizeof(float), err) < 0))
			return -1;
	}
	return 0;
}
