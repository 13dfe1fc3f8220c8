/* Predicts the time of collectives on given links: latency of the rounds as in coll_rules.h, and
 * bandwidth by the flow model, with all groups of a partition active at once. Pure. */
#ifndef DSTRAIN_LIB_PLAN_COST_H
#define DSTRAIN_LIB_PLAN_COST_H

#include "lib/plan/cost_env.h"

/* Cost of an allreduce in each group with the named algorithm. A group of one rank is free. */
struct cost cost_ring(const struct cost_env *env, const struct partition *partition);
struct cost cost_direct(const struct cost_env *env, const struct partition *partition);
struct cost cost_flat(const struct cost_env *env, const struct partition *partition);
struct cost cost_auto(const struct cost_env *env, const struct partition *partition);
struct cost cost_halving_doubling(const struct cost_env *env, const struct partition *partition);
struct cost cost_tree(const struct cost_env *env, const struct partition *partition);
/* seconds[groups]: transfer time in each group's ring, without the latency of its rounds. */
void cost_ring_bytes(const struct cost_env *env, const struct partition *partition,
		     double *seconds);
/* Reduce-scatter within each group, allreduce of each slice across groups, allgather within groups.
 */
struct cost cost_hierarchical(const struct cost_env *env, const struct partition *partition);
/* Allreduce of all ranks along a tree of spanning_tree.h. */
struct cost cost_spanning_tree(const struct cost_env *env, const int *parents);
/* Broadcast from the first rank of each group. */
struct cost cost_broadcast(const struct cost_env *env, const struct partition *partition);

/* Cost of summing compressed payloads. COST_CHOSEN selects the cheapest algorithm. */
struct cost cost_opaque(const struct cost_env *env, const struct partition *partition,
			enum cost_method way);
/* Like cost_hierarchical, with compression only across the groups. */
struct cost cost_across(const struct cost_env *env, const struct partition *partition);
/* Differences to a reference, sent by each member to all others. */
struct cost cost_differences(const struct cost_env *env, const struct partition *partition);

/* Computes the network parameters for the slowest of the groups, in their order. */
struct cost_measured cost_measure(const struct cost_env *env, const struct partition *groups);
/* The algorithm that n ranks choose for an allreduce of `bytes`; not always the fastest. */
enum coll_algorithm cost_choose(const struct cost_measured *measured, int n, double bytes);
/* Number of successive exchanges in which a step sends its `buckets` of gradients. */
int cost_batches(const struct cost_env *env, bool compressed, int buckets, double bucket_bytes);

/* Returns `rank`, or 0 if such factors would be no smaller than the matrix. */
size_t cost_factors_rank(size_t rank, size_t rows, size_t columns);
/* Adds a tensor of `count` elements; `rows` is 0 unless it is a matrix. */
void cost_factors_add(struct cost_factors *factors, size_t rank, size_t rows, size_t count);
/* Returns the time per parameter for which a rank computes, without the coding of messages. */
double cost_factors_seconds(const struct cost_factors *factors, double flops_per_s, bool on_gpu);

#endif
