/* Tensor parallelism: the collectives of the ranks that split the matrices of a stage. */
#ifndef DSTRAIN_RUNTIME_TRAIN_MEMBERS_H
#define DSTRAIN_RUNTIME_TRAIN_MEMBERS_H

#include <stdbool.h>

#include "runtime/job/backend.h"

struct gpu;
struct part_sums;

/* All pointers are borrowed. */
struct members {
	/* Set by the caller before members_join. */
	void (*warn)(void *arg, const char *text); /* may be NULL */
	void *warn_arg;
	struct part_sums *sums; /* has the group, and records failures and waiting time */

	struct model_peers peers;
};

/* Collective. Connects the backend's model, which runs on `gpu` or on the CPU, to the other
 * members, and sets backend->drifts. *members must not move afterwards. */
int members_join(struct members *members, struct backend *backend, const struct job *job,
		 const struct gpu *gpu, struct error *err);
/* Collective. Gives all members the replicated weights of member 0. */
int members_reconcile(const struct members *members, struct backend *backend, struct error *err);

#endif
