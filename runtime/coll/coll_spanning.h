/* Pipelined allreduce along the spanning tree of a plan (lib/plan/spanning_tree.h). */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_SPANNING_H
#define DSTRAIN_RUNTIME_COLL_COLL_SPANNING_H

#include <stddef.h>

struct coll_call;
struct error;

/* Requires call->group->parents. Each edge carries the vector once in each direction. A rank adds
 * the sums of its children to its own vector, in the order of their numbers. */
int coll_spanning(const struct coll_call *call, float *x, size_t count, struct error *err);

#endif
