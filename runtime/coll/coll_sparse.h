/*
 * Allreduce of sparse vectors, after Renggli et al., "SparCML: high-performance sparse
 * communication for machine learning", SC 2019. Results are bit-identical on all members and for
 * all algorithms, because every coordinate is summed in recursive doubling order:
 *
 *	((x[0] + x[p]) + (x[1] + x[p+1])) + ...    p: the largest power of two in the group
 *
 * Messages have variable length. A header describes the contents, and if they do not fit, a second
 * message follows without waiting for a reply.
 */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_SPARSE_H
#define DSTRAIN_RUNTIME_COLL_COLL_SPARSE_H

#include "lib/plan/coll_rules.h"

struct coll_sparse;
struct error;
struct group;
struct net;
struct sparse_vector;

/* Buffers reused across calls, so that only the first few calls allocate. */
struct coll_sparse *coll_sparse_new(void);
void coll_sparse_free(struct coll_sparse *sparse); /* may be NULL */

/*
 * Sums the vector over the group, in place; all members must pass the same `space`. The result has
 * the union of the members' indices, or all indices if a partial sum became dense
 * (runtime/coll/sparse_vector.h). A failure aborts the net.
 */
int coll_sparse_allreduce(struct coll_sparse *sparse, struct net *net, const struct group *group,
			  enum coll_sparse_algorithm algorithm, struct sparse_vector *vector,
			  struct error *err);

#endif
