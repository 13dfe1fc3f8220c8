/* Computes the bytes that a rank sends in a collective on floats, without running it. */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_VOLUME_H
#define DSTRAIN_RUNTIME_COLL_COLL_VOLUME_H

#include <stddef.h>
#include <stdint.h>

#include "lib/plan/coll_rules.h"
#include "runtime/coll/group.h"

struct net;

/* Return the payload bytes, as counted by net_bytes, that this rank sends in the corresponding
 * collective with the same arguments. */
uint64_t coll_allreduce_volume(const struct net *net, const struct group *group,
			       enum coll_algorithm algorithm, size_t count);
uint64_t coll_reduce_scatter_volume(const struct group *group, size_t count);
uint64_t coll_allgather_volume(const struct net *net, const struct group *group, size_t count);

#endif
