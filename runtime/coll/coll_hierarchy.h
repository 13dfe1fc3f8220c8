/* Hierarchical allreduce of a group with parts, such as hosts or racks. */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_HIERARCHY_H
#define DSTRAIN_RUNTIME_COLL_COLL_HIERARCHY_H

#include <stddef.h>
#include <stdint.h>

struct coll_call;
struct coll_span;
struct error;
struct group;
struct net;

/* Requires call->group->parts. Runs a reduce-scatter within each part, an allreduce across the
 * parts, and an allgather within each part. Parts may have different sizes. */
int coll_hierarchical(const struct coll_call *call, float *x, size_t count, struct error *err);
/* Batched version, which sends the pieces of all vectors across the parts together. */
int coll_hierarchical_many(struct net *net, const struct group *group,
			   const struct coll_span *spans, size_t count, struct error *err);
/* Payload bytes that this rank sends; requires group->parts. */
uint64_t coll_hierarchical_volume(const struct net *net, const struct group *group, size_t count);

#endif
