/* The parts of a rank whose state a checkpoint holds. */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_PARTS_H
#define DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_PARTS_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/job/job_parallel.h"

struct backend;
struct exchange;
struct group;
struct net;
struct sync;

/* All pointers are borrowed. */
struct checkpoint_parts {
	struct backend *backend;
	struct sync *sync;
	struct exchange *exchange;
	float *shares; /* [world] samples per batch; NULL: equal shares */
	size_t world;
	struct position position;
	struct net *all; /* all ranks, of all replicas */
	const struct group *everyone;
	const char *store; /* for checkpoints on this host (backup_store.h); NULL: they are sent */
	bool pretrained;   /* the run begins, and every rank has read the initial weights itself */
	bool replicated;   /* weights and optimizer state are the same on all ranks */
	bool confidential; /* they must not leave the rank; see sync_strategy.published */
};

#endif
