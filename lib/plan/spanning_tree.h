/* Spanning trees of the ranks, for an allreduce that follows the hierarchy of the network. A tree
 * is an array with the parent of each rank; the root is its own parent. Pure. */
#ifndef DSTRAIN_LIB_PLAN_SPANNING_TREE_H
#define DSTRAIN_LIB_PLAN_SPANNING_TREE_H

struct cost_env;

enum { SPANNING_TREE_RANKS = 256 }; /* maximum for planning, whose time is quadratic */

/* Returns a tree in which slow racks and hosts are leaves, so that their links carry the vector
 * only once in each direction. Ties follow `order` [world]. Needs env->rates. Caller frees. */
int *spanning_tree_new(const struct cost_env *env, const int *order);
int spanning_tree_degree(const int *parents, int world, int rank); /* number of its edges */

#endif
