/* Allreduce without a ring, for vectors dominated by latency: data goes directly to its
 * destination, and is added in the ring's order (runtime/coll/coll.h). */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_DIRECT_H
#define DSTRAIN_RUNTIME_COLL_COLL_DIRECT_H

#include <stddef.h>

struct coll_call;
struct error;

/* Sends slices to their owners, which send the sums to all members: two latencies. */
int coll_direct(const struct coll_call *call, float *x, size_t count, struct error *err);
/* The halves of coll_direct: a reduce-scatter and an allgather. */
enum { COLL_SCATTERS = 1, COLL_GATHERS = 2 };
int coll_direct_phases(const struct coll_call *call, int phases, float *x, size_t count,
		       struct error *err);
/* Sends whole vectors to all members: one latency. */
int coll_flat(const struct coll_call *call, float *x, size_t count, struct error *err);

#endif
