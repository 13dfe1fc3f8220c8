/* The inputs and the results of the mesh planner; see mesh.h. */
#ifndef DSTRAIN_LIB_PLAN_MESH_ENV_H
#define DSTRAIN_LIB_PLAN_MESH_ENV_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/plan/cost.h"

struct links;

/* Sizes of one rank's part of the model. */
struct mesh_bytes {
	double host, gpu;
	double exchanged; /* parameters that the replicas exchange */
};

/* The size of a stage is `fixed` plus `per_block` for each of its blocks. */
struct mesh_size {
	struct mesh_bytes fixed, per_block;
};

/* The work of one replica, for given numbers of replicas and stages. */
struct mesh_shape {
	size_t replicas, stages;
	size_t micro_batches, in_flight; /* per step; in the ring at the same time */
	double samples;			 /* mean size of a micro-batch */
	struct mesh_size *sizes;	 /* [stages] */
};

/* All pointers are borrowed. */
struct mesh_env {
	/* Each host's speeds must be known. Unknown memory is unlimited, and unknown links are as
	 * slow as the slowest. */
	const struct links *links;
	const int *host_of;	/* [world] */
	const double *slowdown; /* [world] factors on the ranks' compute times; NULL: 1 */
	size_t world;

	size_t blocks;
	double block_flops, head_flops; /* both passes of a sample; the head with the embedding */
	double message_bytes;		/* activations of a sample between two stages */
	double sum_bytes;		/* bytes per sample and block that members allreduce */
	/* Fills in the rest of `shape` for its replicas and stages. */
	void (*describe)(void *arg, struct mesh_shape *shape);
	void *arg;
	double period;	/* steps between exchanges of the replicas */
	double overlap; /* fraction of a micro-batch's time that hides the exchange */
	struct cost_codec codec;

	size_t stages; /* 0: any number */
	size_t members;
	size_t most_replicas;
	bool leaves_out;     /* uses fewer replicas than there is room for, if that is faster */
	bool uses_all;	     /* no rank may be spare */
	const size_t *cuts;  /* [stages] required numbers of blocks; NULL: any */
	const size_t *order; /* [world] required order; NULL: any */
	double search_s;     /* time limit; a search within the limit is deterministic */
	uint64_t seed;
};

struct mesh_rank {
	int rank;
	struct mesh_bytes bytes;
	double compute_s, transfer_s; /* per step */
};

/* Zeroed is valid. The arrays are owned. */
struct mesh {
	size_t replicas, stages, members, micro_batches;
	size_t *blocks;		 /* [stages] */
	struct mesh_rank *ranks; /* [mesh_count] by replica, then stage, then member */
	double step_s;
	double bubble_s;      /* part of step_s in which the slowest stage waits for the others */
	double exchange_s;    /* part of step_s in which the replicas exchange their parameters */
	size_t slowest;	      /* index in `ranks` of the rank whose replicas exchange most slowly */
	double missing_bytes; /* summed over hosts and GPUs; 0: the model fits */
};

struct mesh_list {
	struct mesh *meshes;
	size_t count;
};

static inline size_t mesh_count(const struct mesh *mesh)
{
	return mesh->replicas * mesh->stages * mesh->members;
}

#endif
