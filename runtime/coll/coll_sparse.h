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

#include <stddef.h>

struct coll_cost;
struct coll_sparse;
struct error;
struct group;
struct net;
struct sparse_vector;

enum coll_sparse_algorithm {
	COLL_SPARSE_AUTO,		/* the fastest by group->cost, after an exchange of sizes */
	COLL_SPARSE_RECURSIVE_DOUBLING, /* partial sums, to partners at doubling distances */
	COLL_SPARSE_SPLIT_ALLGATHER	/* slices to their owners, sums to all */
};

extern const char *const coll_sparse_names[]; /* NULL-terminated, for option tables */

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

/* Expected number of pairs in a sum of n vectors with `count` independently placed pairs each. This
 * overestimates for correlated vectors, such as gradients. */
double coll_sparse_fill(size_t space, double count, int n);

/* Cost if each of n members has `count` pairs. */
struct coll_sparse_cost {
	enum coll_sparse_algorithm algorithm;
	double seconds;
	double bytes; /* sent by all members together */
};
/* Returns the cost of the algorithm; for AUTO, the fastest algorithm and its cost. Pure. */
struct coll_sparse_cost coll_sparse_cost(const struct coll_cost *cost, int n,
					 enum coll_sparse_algorithm algorithm, size_t space,
					 double count);

#endif
