/* The replicas that divide the optimizer state among them (parallel.shard). */
#ifndef DSTRAIN_RUNTIME_TRAIN_SHARDS_H
#define DSTRAIN_RUNTIME_TRAIN_SHARDS_H

#include "runtime/coll/coll.h"

struct backend;
struct backend_env;
struct backend_peers;
struct part_sums;

/* Zeroed, the optimizer is not sharded. */
struct shards {
	int *ranks;
	struct group group; /* on the net of all ranks, in the order of the replicas */
};

/* Also describes the rank's slice in backend->layout. */
void shards_init(struct shards *shards, struct backend *backend, const struct backend_env *env);
void shards_join(struct shards *shards, const struct backend_peers *peers, struct part_sums *sums);
/* Collective. Completes the weights after each replica has updated its slice. */
int shards_gather(struct backend *backend, struct part_sums *sums, struct error *err);
void shards_release(struct shards *shards);

#endif
