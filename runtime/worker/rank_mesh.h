/* A rank's position in the mesh of replicas, stages and members, and its groups along these axes.
 */
#ifndef DSTRAIN_RUNTIME_WORKER_RANK_MESH_H
#define DSTRAIN_RUNTIME_WORKER_RANK_MESH_H

#include "runtime/coll/coll.h"
#include "runtime/job/job_parallel.h"

/* Zeroed is valid. */
struct rank_mesh {
	struct position position;
	struct net *all;      /* borrowed */
	struct net *replicas; /* one rank of each replica; owned unless it is `all` */
	struct group everyone, stages, members; /* on `all`; see struct backend_peers */
	int *ranks, *line[AXES];		/* members of the groups */
};

void rank_mesh_init(struct rank_mesh *mesh, const struct job *job, struct net *all);
/* Implements sync_env.sum_parts. */
int rank_mesh_sum(void *mesh, float *x, size_t count, struct error *err);
void rank_mesh_release(struct rank_mesh *mesh); /* call it before `all` is closed */

#endif
