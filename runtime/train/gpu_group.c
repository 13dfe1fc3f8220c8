/* The GPUs of a host that add up their gradients by NCCL. */
#include "runtime/train/gpu_group.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "runtime/data/core/data.h"
#include "runtime/gpu/device.h"
#include "runtime/gpu/gpu_ring.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/train/activity.h"
#include "runtime/train/rank_state.h"
#include "runtime/transport/transport.h"

#define LOSS_S 1.0 /* time for the transport to notice a lost rank after NCCL has */

/* "1" tells the next views of an elastic run, which execute this program again, to avoid NCCL. It
 * is defined before NCCL starts, as adding a variable could crash getenv in NCCL's threads. */
#define FAILED_VARIABLE "DSTRAIN_NCCL_FAILED"

enum { TRAINING_TIMEOUT = 10 };	   /* multiple of the time limit of start-up */
enum { WITHIN = 13, ACROSS = 14 }; /* group ids */

/* Reasons why a rank cannot join. A host has the greatest of its ranks. */
enum obstacle { NOTHING, NCCL_FAILS, NCCL_FAILED, OLD_NCCL, NO_NCCL, DISABLED, NO_GPU, OBSTACLES };

struct joining {
	struct gpu_group *out;
	struct net *net;
	const struct group *world;
	const struct partition *parts; /* the ranks of each ring: those of a host, or all */
	bool within;		       /* they are those of a host */
	bool isolated;		       /* see struct backend_peers */
	struct group here;	       /* this rank's */
	float *obstacle;	       /* [world->count] of each rank, by its number */
	bool fails;		       /* NCCL failed on some rank */
	float failed_s;	      /* time after which NCCL failed on this rank; 0: it did not */
	struct error failure; /* this rank's, and later the first of the world; "": none */
};

/* True if gradients are only added up, by ranks that are processes. The same on all ranks. */
static bool suits(const struct job *job, const struct rank_state *own)
{
	return job_only_sums(job) && !fault_is_noisy(&job->fault) &&
	       !shard_sizes(own->shard) && /* the host would weight the ranks */
	       !PART_AS(&job->transport, struct transport)->threads;
}

/* All ranks learn each other's obstacles. */
static int share_obstacle(struct joining *j, enum obstacle own, struct error *err)
{
	const int *members = j->parts->ranks;

	memset(j->obstacle, 0, (size_t)j->world->count * sizeof(*j->obstacle));
	j->obstacle[j->world->ranks[j->world->index]] = (float)own;
	if (coll_allreduce(j->net, j->world, COLL_AUTO, j->obstacle, (size_t)j->world->count, err) <
	    0)
		return -1;
	PARTITION_GROUPS (j->parts, g, members) {
		float most = NOTHING;

		for (int i = 0; i < j->parts->sizes[g]; i++)
			if (j->obstacle[members[i]] > most)
				most = j->obstacle[members[i]];
		for (int i = 0; i < j->parts->sizes[g]; i++)
			j->obstacle[members[i]] = most;
	}
	return 0;
}

static enum obstacle obstacle_of(const struct joining *j, int rank)
{
	return (enum obstacle)j->obstacle[rank];
}

static int check_ranks(void *arg, struct error *err)
{
	const struct gpu_group *group = arg;

	return net_check_all(group->net, err);
}

/* The wait counts as one for other ranks, so that the run reports a straggler. */
static int meet_members(void *arg, struct error *err)
{
	const struct gpu_group *group = arg;
	int status;

	group->activity->collective = clock_now();
	status = coll_barrier(group->net, &group->members, err);
	group->activity->collective = 0;
	return status;
}

/* Collective over j->here. A failure of NCCL is recorded in j and is not an error. */
static int join_ring(struct joining *j, struct gpu *gpu, struct error *err)
{
	struct gpu_ring_members members = { j->here.index, j->here.count, check_ranks, meet_members,
					    j->out };
	struct {
		unsigned char id[GPU_RING_ID];
		unsigned char valid;
	} secret = { .valid = 0 };
	double start = clock_now(), timeout_s;

	if (gpu_ring_timeout(&timeout_s, err) < 0)
		return -1;
	setenv(FAILED_VARIABLE, "0", 1);
	if (j->within)
		gpu_ring_use_interface("lo"); /* independent of networks and firewalls */
	if (j->here.index == 0)
		secret.valid = gpu_ring_id(secret.id, &j->failure) == 0;
	if (coll_broadcast(j->net, &j->here, 0, &secret, sizeof(secret), err) < 0)
		return -1;
	if (secret.valid) {
		j->out->members = j->here;
		j->out->ring = gpu_ring_new(gpu, &members);
		gpu_ring_connect(j->out->ring, secret.id, timeout_s, &j->failure);
		gpu_ring_set_timeout(j->out->ring, TRAINING_TIMEOUT * timeout_s);
	}
	memory_wipe(&secret, sizeof(secret));
	if (j->failure.text[0]) {
		j->failed_s = (float)(clock_now() - start);
		log_warn("%s", j->failure.text);
		setenv(FAILED_VARIABLE, "1", 1);
	}
	return 0;
}

/* Sends all ranks the earliest failure of NCCL, which probably caused the others. */
static int share_failure(struct joining *j, struct error *err)
{
	SCOPED_FREE float *times = xcalloc((size_t)j->world->count, sizeof(*times));
	int first = -1, status;

	times[j->world->index] = j->failed_s;
	status = coll_allreduce(j->net, j->world, COLL_AUTO, times, (size_t)j->world->count, err);
	for (int i = 0; i < j->world->count; i++)
		if (times[i] > 0 && (first < 0 || times[i] < times[first]))
			first = i;
	if (status < 0 || first < 0)
		return status;
	status = coll_broadcast(j->net, j->world, first, j->failure.text, sizeof(j->failure.text),
				err);
	j->failure.text[sizeof(j->failure.text) - 1] = '\0';
	error_prefix(&j->failure, "rank %d", j->world->ranks[first]);
	return status;
}

/* Connects the GPUs of each host that can. */
static int join_rings(struct joining *j, struct gpu *gpu, struct error *err)
{
	int own = j->world->ranks[j->world->index];
	enum obstacle obstacle = obstacle_of(j, own);

	if (j->here.count > 1 && obstacle == NOTHING) {
		if (join_ring(j, gpu, err) < 0)
			return -1;
		obstacle = j->failure.text[0] ? NCCL_FAILS : NOTHING;
	}
	if (share_obstacle(j, obstacle, err) < 0)
		return -1;
	for (int rank = 0; rank < j->world->count; rank++)
		j->fails |= obstacle_of(j, rank) == NCCL_FAILS;
	if (j->fails && share_failure(j, err) < 0)
		return -1;
	if (obstacle_of(j, own) == NOTHING)
		return 0;
	return gpu_ring_leave(TAKE(j->out->ring), err);
}

/* The ranks that add up gradients between hosts, or within one that has no ring. */
static void set_rest(struct joining *j)
{
	struct gpu_group *out = j->out;
	struct partition *by_host = &out->rest_by_host;
	const int *members = j->parts->ranks;
	int count = 0;

	*by_host = (struct partition){
		.ranks = xcalloc((size_t)j->world->count, sizeof(*by_host->ranks)),
		.sizes = xcalloc((size_t)j->parts->groups, sizeof(*by_host->sizes)),
		.groups = j->parts->groups,
	};
	PARTITION_GROUPS (j->parts, g, members) {
		int size = obstacle_of(j, members[0]) == NOTHING ? 1 : j->parts->sizes[g];

		out->joined |= size < j->parts->sizes[g];
		memcpy(by_host->ranks + count, members, (size_t)size * sizeof(*members));
		by_host->sizes[g] = size;
		count += size;
	}
	out->apart = count > 1;
	out->leads = out->ring && out->apart && j->here.index == 0;
	out->rest = (struct group){ .id = ACROSS, .cost = j->world->cost, .count = 1 };
	out->rest.ranks = j->here.ranks + j->here.index;
	if (out->ring && !out->leads)
		return;
	out->rest.ranks = by_host->ranks;
	out->rest.count = count;
	out->rest.index = group_index(&out->rest, j->world->ranks[j->world->index]);
	out->rest.parts = coll_parts_new(by_host);
}

/* "NCCL adds up gradients within 2 hosts; no NCCL: h3 and 4 more" */
static char *describe(const struct joining *j)
{
	static const char *const reasons[] = {
		[NCCL_FAILS] = "NCCL failed",
		[NCCL_FAILED] = "NCCL failed earlier in this run",
		[OLD_NCCL] = "NCCL is older than 2.14",
		[DISABLED] = "DSTRAIN_NCCL=no",
		[NO_NCCL] = "NCCL not found",
		[NO_GPU] = "fewer GPUs than ranks",
	};
	const int *members = j->parts->ranks;
	const char *first[OBSTACLES];
	int hosts[OBSTACLES] = { 0 }, with_gpus = 0;
	struct buf text = { 0 };

	PARTITION_GROUPS (j->parts, g, members) {
		enum obstacle obstacle = obstacle_of(j, members[0]);

		if (j->parts->sizes[g] > 1 && hosts[obstacle]++ == 0)
			first[obstacle] = net_host(j->net, members[0]);
	}
	for (int i = NOTHING; i < NO_GPU; i++)
		with_gpus += hosts[i];
	if (with_gpus == 0)
		return NULL;
	if (hosts[NOTHING] > 0)
		buf_addf(&text, "NCCL reduces gradients within %d host%s", hosts[NOTHING],
			 hosts[NOTHING] == 1 ? "" : "s");
	else
		buf_addf(&text, "gradients are reduced on the CPU");
	for (int i = NOTHING + 1; i < OBSTACLES; i++) {
		if (hosts[i] > 0)
			buf_addf(&text, "; %s: %s", reasons[i], first[i]);
		if (hosts[i] > 1)
			buf_addf(&text, " and %d more", hosts[i] - 1);
		if (hosts[i] > 0 && i == NCCL_FAILS)
			buf_addf(&text, " (%s; %s)", j->failure.text, GPU_RING_REMEDY);
	}
	return buf_take(&text);
}

static enum obstacle library_obstacle(const struct joining *j)
{
	const char *failed = getenv(FAILED_VARIABLE);
	int version;

	if (!gpu_ring_is_enabled())
		return DISABLED;
	if (j->within && failed && *failed == '1') /* transport: nccl has no fallback */
		return NCCL_FAILED;
	version = gpu_ring_version();
	return version == 0 ? NO_NCCL : version < GPU_RING_OLDEST ? OLD_NCCL : NOTHING;
}

static int join(struct joining *j, const struct job *job, const struct rank_state *own,
		struct error *err)
{
	struct gpu_group *out = j->out;
	bool joins = !j->isolated && suits(job, own);
	enum obstacle obstacle = own->gpu ? NOTHING : NO_GPU;

	if (own->gpu && joins && j->here.count > 1)
		obstacle = library_obstacle(j);
	if (share_obstacle(j, obstacle, err) < 0)
		return -1;
	out->everywhere = true;
	for (int rank = 0; rank < j->world->count; rank++)
		out->everywhere &= obstacle_of(j, rank) != NO_GPU;
	if (!joins)
		return 0;
	if (join_rings(j, own->gpu, err) < 0)
		return -1;
	if (j->fails && !j->within)
		return error_set(err,
				 "transport: nccl failed (%s); %s; to train without NCCL between "
				 "hosts, use transport: tcp",
				 j->failure.text, GPU_RING_REMEDY);
	set_rest(j);
	out->note = describe(j);
	return 0;
}

int gpu_group_join(struct gpu_group *out, const struct job *job, const struct rank_state *own,
		   const struct backend_peers *peers, struct error *err)
{
	bool all = job_uses_nccl(job);
	struct partition whole = { .ranks = peers->by_host->ranks,
				   .sizes = (int[]){ peers->world->count },
				   .groups = 1 };
	struct joining j = { .out = out,
			     .net = peers->net,
			     .world = peers->world,
			     .parts = all ? &whole : peers->by_host,
			     .within = !all,
			     .isolated = peers->isolated,
			     .here = { .id = WITHIN, .cost = peers->world->cost } };
	int status = 0;

	*out = (struct gpu_group){ .activity = out->activity,
				   .net = peers->net,
				   .everywhere = own->gpu };
	if (peers->world->count > 1 && PART_AS(&job->device, struct device)->has_gpus) {
		j.here.index = partition_group(j.parts, peers->world->ranks[peers->world->index],
					       &j.here.ranks, &j.here.count);
		j.obstacle = xcalloc((size_t)peers->world->count, sizeof(*j.obstacle));
		status = join(&j, job, own, err);
		free(j.obstacle);
	}
	if (status == 0 && all && peers->by_host->groups > 1 && !out->ring)
		return error_set(
			err,
			"transport: nccl across hosts requires a GPU and NCCL 2.14 or later for "
			"every rank, sync.strategy bsp without compression, and data "
			"shared by all ranks; use transport: tcp");
	return status;
}

/* An elastic run continues after a failure that no lost rank explains, if possible without NCCL. */
int gpu_group_check(struct gpu_group *group, struct error *err)
{
	struct error why;

	if (gpu_ring_check(group->ring, &why) == 0)
		return 0;
	*err = why;
	if (why.kind == ERROR_PEER)
		return -1;
	for (double end = clock_now() + LOSS_S; clock_now() < end; clock_sleep(LOSS_S / 100))
		if (net_check_all(group->net, err) < 0)
			return -1;
	error_set(err, "%s; %s", why.text, GPU_RING_REMEDY);
	err->kind = ERROR_KILLED;
	setenv(FAILED_VARIABLE, "1", 1);
	return -1;
}

void gpu_group_release(struct gpu_group *group)
{
	gpu_ring_leave(group->ring, IGNORE_ERROR);
	coll_parts_free(group->rest.parts);
	partition_release(&group->rest_by_host);
	free(group->note);
	*group = (struct gpu_group){ 0 };
}
