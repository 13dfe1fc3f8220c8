/* Collectives along a tree. */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_TREE_H
#define DSTRAIN_RUNTIME_COLL_COLL_TREE_H

#include <stddef.h>

struct coll_call;
struct error;

/* COLL_TREE: sums along a binomial tree up to member 0, and passes the result down again. */
int coll_tree(const struct coll_call *call, float *x, size_t count, struct error *err);
/* Broadcasts along the tree that is fastest for `length` bytes. */
int coll_tree_broadcast(const struct coll_call *call, int root_index, void *bytes, size_t length,
			struct error *err);

#endif
