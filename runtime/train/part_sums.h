/* Sums of a few numbers over the ranks that hold one copy of a model between them. */
#ifndef DSTRAIN_RUNTIME_TRAIN_PART_SUMS_H
#define DSTRAIN_RUNTIME_TRAIN_PART_SUMS_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/error.h"
#include "runtime/optim/optim.h"

struct activity;
struct group;
struct net;

/* All pointers are borrowed. */
struct part_sums {
	struct net *net;
	const struct group *stages, *members;
	const struct group *shards; /* NULL unless the optimizer is sharded */
	struct activity *activity;  /* may be NULL */
	double waited_s;	    /* total time in the sums */
	bool failed;		    /* `error` is set */
	struct error error;
};

/* Sums x[count] over a group, with the same result on all members. Returns false on failure. */
bool part_sums_add(struct part_sums *sums, const struct group *group, double *x, size_t count);
/* Reports the first failure of a sum. */
int part_sums_check(const struct part_sums *sums, struct error *err);
/* Returns the peers of an optimizer, which borrow `sums`. */
struct optim_peers part_sums_peers(struct part_sums *sums);

#endif
