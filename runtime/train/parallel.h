/*
 * Collectives of the ranks that hold one model's training state between them: the stages of a
 * pipeline, the members that split a stage's matrices, and the replicas that shard the optimizer.
 */
#ifndef DSTRAIN_RUNTIME_TRAIN_PARALLEL_H
#define DSTRAIN_RUNTIME_TRAIN_PARALLEL_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/error.h"
#include "runtime/coll/coll.h"
#include "runtime/job/backend.h"
#include "runtime/optim/optim.h"

struct gpu;

/* Most collectives run in callbacks that cannot fail. They record the first failure, and do nothing
 * afterwards; parallel_check reports it. Pointers are borrowed, except `replicas`. */
struct parallel {
	struct net *net; /* of all ranks */
	const struct group *stages, *members;
	int *replicas; /* the ranks of `shards`; NULL unless the optimizer is sharded */
	struct group shards;
	struct model_peers peers;		   /* the members, for the model */
	struct activity *activity;		   /* may be NULL */
	void (*warn)(void *arg, const char *text); /* may be NULL */
	void *warn_arg;
	double waited_s; /* total time in the collectives */
	bool failed;	 /* `error` is set */
	struct error error;
};

/* Also describes the rank's part of backend->model in backend->layout. */
int parallel_init(struct parallel *parallel, struct backend *backend, const struct backend_env *env,
		  struct error *err);
/* Connects to the other ranks. *parallel must not move afterwards. */
void parallel_join(struct parallel *parallel, const struct backend_peers *peers);
/* Collective. Connects the backend's model, which runs on `gpu` or on the CPU, to the other
 * members, and sets backend->drifts. */
int parallel_join_members(struct parallel *parallel, struct backend *backend, const struct job *job,
			  const struct gpu *gpu, struct error *err);
struct optim_peers parallel_optim_peers(struct parallel *parallel);
void parallel_release(struct parallel *parallel);

/* Sums x[count] in the order of the group, with the same result on all members. Returns false on
 * failure. */
bool parallel_sum(struct parallel *parallel, const struct group *group, double *x, size_t count);
/* Like coll_convert. Returns false on failure. */
bool parallel_convert(struct parallel *parallel, const struct group *group,
		      enum placement_kind from, enum placement_kind to, float *x, size_t count);
int parallel_check(const struct parallel *parallel, struct error *err);

/* Collective. Completes the weights after each replica has updated its shard. */
int parallel_gather_shards(struct parallel *parallel, struct backend *backend, struct error *err);
/* Collective. Gives all members the replicated weights of member 0. */
int parallel_reconcile(const struct parallel *parallel, struct backend *backend, struct error *err);

#endif
