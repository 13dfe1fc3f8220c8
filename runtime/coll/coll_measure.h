/* Measures the cost of messages on the paths of a group, once after connecting. */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_MEASURE_H
#define DSTRAIN_RUNTIME_COLL_COLL_MEASURE_H

#include "runtime/coll/coll_cost.h"

struct error;
struct net;

#define COLL_DOUBTFUL_S 12e-3 /* latency below which a busy CPU may be the cause */

/*
 * A collective that gives all members the cost of the slowest path. Takes a few milliseconds on a
 * local network, and 8 to 25 round trips on long paths, depending on `most`, the size in bytes of
 * the longest vector (SIZE_MAX: unknown). Measures nothing if all members share memory. Always sets
 * group->cost to `cost`.
 */
int coll_measure(struct net *net, struct group *group, size_t most, struct coll_cost *cost,
		 struct error *err);

#endif
