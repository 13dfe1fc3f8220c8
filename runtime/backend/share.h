/*
 * Splits the global batch across the ranks, equally or in proportion to their speed. Speeds are
 * measured once, before the first step. The shares are stored in checkpoints, so a resumed run
 * keeps them.
 */
#ifndef DSTRAIN_RUNTIME_BACKEND_SHARE_H
#define DSTRAIN_RUNTIME_BACKEND_SHARE_H

#include <stddef.h>

#include "runtime/job/share_rule.h"

struct error;
struct fault;
struct group;
struct net;
struct backend_env;

/* A zeroed struct is valid and means equal shares. */
struct shares {
	size_t world, batch;
	double speed;	/* this rank's samples per second */
	float *samples; /* [world], as stored in checkpoints */
	double *part;	/* [world] fraction of the batch */
};

/* Measures this rank's speed by training briefly on its own, including injected delays. */
int shares_measure(struct shares *out, const struct backend_env *env, const struct fault *fault,
		   struct error *err);
/* Collective. Computes the same shares on all ranks. */
int shares_agree(struct shares *shares, struct net *net, const struct group *world,
		 struct error *err);
/* Recomputes `part` after `samples` was restored from a checkpoint. */
int shares_settle(struct shares *shares, struct error *err);
/* Returns the offset of a rank's first sample in the batch. */
size_t shares_first(const struct shares *shares, unsigned rank);
void shares_log(const struct shares *shares);
void shares_release(struct shares *shares);

#endif
