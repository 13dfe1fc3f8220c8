/*
 * The ranks that split the matrices of a stage. Each of them computes the gradients of the
 * replicated tensors from the same activations, so equal devices keep equal copies without any
 * exchange. Unequal devices, and strategies or compressors that adapt to timing or to the
 * split tensors, break that symmetry.
 */
#include "runtime/train/members.h"

#include <stdio.h>
#include <string.h>

#include "runtime/device/kernels.h"
#include "runtime/gpu/gpu.h"
#include "runtime/gpu/gpu_blas.h"
#include "runtime/job/job.h"
#include "runtime/sync/core/sync.h"
#include "runtime/train/activity.h"
#include "runtime/train/part_sums.h"
#include "runtime/transport/transport.h"

static bool sum_over_members(void *arg, float *x, size_t count, bool derivatives)
{
	struct part_sums *sums = arg;
	struct activity_pause pause;

	(void)derivatives;
	if (sums->failed)
		return false;
	pause = activity_pause(sums->activity);
	sums->failed = coll_convert(sums->net, sums->members, PLACEMENT_PARTIAL,
				    PLACEMENT_BROADCAST, x, count, &sums->error) < 0;
	sums->waited_s += activity_resume(&pause);
	return !sums->failed;
}

static void warn_of_hosts(const struct members *members)
{
	const struct group *group = members->sums->members;
	const char *own = net_host(members->sums->net, group->ranks[0]);
	struct error warning;

	for (int i = 1; i < group->count && group->index == 0 && members->warn; i++) {
		const char *other = net_host(members->sums->net, group->ranks[i]);

		if (strcmp(own, other) == 0)
			continue;
		error_set(&warning,
			  "parallel.tensor: matrices are split between hosts %s and %s, which must "
			  "exchange activations four times per block; parallel.stages is usually "
			  "much faster",
			  own, other);
		members->warn(members->warn_arg, warning.text);
		return;
	}
}

/* True if the replicas only add up their gradients, in an order that is the same for all members.
 * NCCL and hierarchical sums choose the order by the hardware. */
static bool only_sums_in_order(const struct job *job, size_t replicas, const struct gpu *gpu)
{
	return PART_AS(&job->sync, struct sync_strategy)->only_sums && !job_compresses(job) &&
	       job->fault.kind == FAULT_NONE &&
	       (replicas == 1 || (!gpu && job->sync_params.allreduce != COLL_HIERARCHICAL));
}

int members_join(struct members *members, struct backend *backend, const struct job *job,
		 const struct gpu *gpu, struct error *err)
{
	struct net *net = members->sums->net;
	const struct group *group = members->sums->members;
	int format = gpu ? (int)gpu_precision(gpu) : -1;
	char device[2 * GPU_NAME] = "";
	bool same_format, same_device;

	snprintf(device, sizeof(device), "%s %s %d", kernels()->isa, gpu ? gpu_name(gpu) : "",
		 gpu && gpu_blas(gpu) ? gpu_blas(gpu)->version : 0);
	if (coll_equal(net, group, &format, sizeof(format), &same_format, err) < 0 ||
	    coll_equal(net, group, device, sizeof(device), &same_device, err) < 0)
		return -1;
	if (!same_format) /* they would pad and recompute differently */
		return error_set(err, "parallel.tensor: the ranks that split a matrix must all use "
				      "CPUs, or all use GPUs with the same precision; give each "
				      "rank a GPU, or set train.device: cpu");
	backend->drifts = !same_device ||
			  !only_sums_in_order(job, job_replicas(job, (size_t)net_world(net)), gpu);
	warn_of_hosts(members);
	members->peers = (struct model_peers){ sum_over_members, members->sums };
	model_set_members(backend->model, &members->peers);
	return 0;
}

int members_reconcile(const struct members *members, struct backend *backend, struct error *err)
{
	const struct part_sums *sums = members->sums;
	size_t count;
	const struct tensor *tensors = model_tensors(backend->model, &count);

	for (size_t i = 0; i < count; i++) {
		struct sync_range range = { .offset = tensors[i].offset,
					    .writes = sums->members->index > 0 };

		for (; i < count && tensors[i].placement.kind != PLACEMENT_SPLIT; i++)
			range.count += tensors[i].count;
		if (range.count > 0 &&
		    (backend_lend(backend, &range, err) < 0 ||
		     coll_broadcast(sums->net, sums->members, 0, backend->weight + range.offset,
				    range.count * sizeof(float), err) < 0))
			return -1;
	}
	return 0;
}
