/*
 * Split of a batch over the ranks: equal, or in proportion to their speed. Speeds are measured
 * once, before the first step, and the resulting parts are stored in checkpoints: a resumed run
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

/* Sets samples[world], each rank's part of a batch: in proportion to speed[world], at least 1, at
 * most share_most, `batch` in total. */
void share_allot(const float *speed, size_t world, size_t batch, float *samples);

/* Zeroed is valid, and means equal parts. */
struct shares {
	size_t world, batch;
	double speed;	/* samples per second of this rank */
	float *samples; /* [world], as stored in checkpoints */
	double *part;	/* [world] fraction of the batch */
};

/* Measures this rank's speed by training for a moment without other ranks. Includes injected
 * stragglers. */
int shares_measure(struct shares *out, const struct backend_env *env, const struct fault *fault,
		   struct error *err);
/* A collective: all ranks get the same parts. */
int shares_agree(struct shares *shares, struct net *net, const struct group *world,
		 struct error *err);
/* Called after a checkpoint has replaced `samples`: computes the rest. */
int shares_settle(struct shares *shares, struct error *err);
/* Start of a rank's samples within the batch. */
size_t shares_first(const struct shares *shares, unsigned rank);
void shares_log(const struct shares *shares); /* writes them to the log */
void shares_release(struct shares *shares);

#endif
