/*
 * Hosts as replicas, for an unchanged script whose ranks average their gradients within each host
 * (dstrain/_ddp/slices.py). The script divides its model into slices. The k-th ranks of all hosts
 * carry slice k, and run the strategy on it as if they were the only ranks. Further ranks of a host
 * carry nothing. The shards of an FSDP model with several replicas are such slices too
 * (dstrain/_ddp/fsdp.py).
 */
#ifndef DSTRAIN_RUNTIME_WORKER_RANK_SLICES_H
#define DSTRAIN_RUNTIME_WORKER_RANK_SLICES_H

#include "lib/protocol/rank_plan.h"
#include "runtime/coll/coll.h"

struct error;
struct job;

/* Zeroed is valid. */
struct rank_slices {
	int index;	       /* of this rank on its host */
	struct net *net;       /* the carriers of this rank's slice, or else this rank alone */
	struct group carriers; /* on the whole net: of slice 0, then of slice 1, and so on */
	double *share;	       /* [net_world(net)] each host's part of the ranks; NULL: equal */
	struct rank_plan plan; /* for `net`; borrows from the original */
	int *ranks;	       /* the carriers, then this rank */
};

/* Returns true if the job has the same effect on `hosts` replicas that are divided into slices. */
bool rank_slices_allowed(const struct job *job, int hosts);
/* Fails unless the job can run on each of FSDP's shards alone, which need no common schedule. */
int rank_slices_check_shards(const struct job *job, int replicas, struct error *err);
/* `hosts` has the ranks in ascending order, at least `count` of each. `plan` may be NULL. */
void rank_slices_init(struct rank_slices *slices, struct net *all, const struct partition *hosts,
		      int count, const struct rank_plan *plan);
/* Omits the replicas that are set in lost[world]. Each has `count` consecutive ranks. Zeroed slices
 * become one slice, the whole model. `plan` is for all ranks, and may be NULL. */
void rank_slices_drop(struct rank_slices *slices, struct net *all, const char *lost, int count,
		      const struct rank_plan *plan);
void rank_slices_release(struct rank_slices *slices); /* call it before `all` is closed */

#endif
