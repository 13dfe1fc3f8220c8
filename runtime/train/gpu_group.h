/* The GPUs of a host that add up their gradients by NCCL, before one rank of each such host adds up
 * those of the hosts. */
#ifndef DSTRAIN_RUNTIME_TRAIN_GPU_GROUP_H
#define DSTRAIN_RUNTIME_TRAIN_GPU_GROUP_H

#include <stdbool.h>

#include "lib/plan/groups.h"
#include "runtime/coll/coll.h"

struct error;
struct gpu_ring;
struct job;
struct rank_state;
struct backend_peers;

/* Zeroed is valid: the ranks add up gradients as without GPUs. */
struct gpu_group {
	bool everywhere;       /* all ranks of the run compute on GPUs */
	struct gpu_ring *ring; /* NULL: this host's ranks do not use NCCL */
	bool apart;	       /* the ring leaves out ranks of other hosts */
	bool leads;	       /* that is so, and this rank is the first of its host */
	char *note; /* owned: which hosts use NCCL, and why others do not; NULL: none could */

	bool joined; /* some host uses NCCL: `rest` adds up what is left */
	/* The first rank of each ring, and all ranks without one; on other ranks: themselves. */
	struct group rest;
	struct partition rest_by_host; /* the same ranks */
};

/* Collective over the world. Each host joins whose ranks all can, if the recipe only sums
 * gradients. */
int gpu_group_join(struct gpu_group *out, const struct job *job, const struct rank_state *own,
		   const struct backend_peers *peers, struct error *err);
void gpu_group_release(struct gpu_group *group);

#endif
