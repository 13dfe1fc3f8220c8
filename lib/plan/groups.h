/*
 * Communication schedules: partitions of the ranks into groups, step by step (DS-Sync: Wang et al.,
 * "Divide-and-Shuffle Synchronization for Distributed Machine Learning", INFOCOM 2022, arXiv
 * 2007.03298). Pure.
 */
#ifndef DSTRAIN_LIB_PLAN_GROUPS_H
#define DSTRAIN_LIB_PLAN_GROUPS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;
struct json;

/* Disjoint groups that cover all ranks, each in the order of its ring. Owned arrays. */
struct partition {
	int *ranks; /* [world], group after group */
	int *sizes; /* [groups] */
	int groups;
};

/* Loops over the groups g. `at` must start at `ranks`, and points to the ranks of group g. */
#define PARTITION_GROUPS(partition, g, at) \
	for (int g = 0; g < (partition)->groups; (at) += (partition)->sizes[g++])

/* The partition of step t is phase[t % phases]. */
struct schedule {
	int world, phases;
	struct partition *phase; /* [phases] */
};

/* One group of all ranks, in the order `order` [world] (NULL: 0, 1, ...). */
struct partition partition_flat(int world, const int *order);
/* Cuts an order into groups whose sizes differ by at most one, the larger ones first. */
struct partition partition_cut(int world, const int *order, int groups);
struct partition partition_blocks(int world, int size); /* groups of consecutive ranks */
/* The first rank of each island, as one group; the other ranks are alone. */
struct partition partition_leaders(const struct partition *islands, int world);
/* Groups of `size` from a random permutation of (seed, step); sizes differ by at most one. */
struct partition partition_random(int world, int size, uint64_t seed, uint64_t step);
/* Redraws a partition of partition_random for another step, in place. */
void partition_draw(struct partition *partition, uint64_t seed, uint64_t step);
/* Finds a rank's group: *ranks (borrowed), *count. Returns the rank's index in it. */
int partition_group(const struct partition *partition, int rank, const int **ranks, int *count);
void partition_copy(struct partition *to, const struct partition *from);
bool partition_equal(const struct partition *a, const struct partition *b);
void partition_release(struct partition *partition);

/* Returns a schedule of zeroed partitions for the caller to fill in. */
struct schedule schedule_new(int world, int phases);
/*
 * Mixed-radix schedule. `order` [world] (NULL: identity) numbers the ranks, least significant digit
 * first. Phase a groups the ranks that differ only in digit a. The product of radix[0 .. axes) must
 * equal `world`.
 */
struct schedule schedule_radix(int world, const int *order, const int *radix, int axes);
/* Groups of about `size` with rotating members, for world sizes whose prime factors allow no exact
 * schedule. Group sizes differ by at most one. */
struct schedule schedule_rotating(int world, const int *order, int size, int phases);
struct schedule schedule_flat(int world, const int *order);
void schedule_copy(struct schedule *to, const struct schedule *from);
bool schedule_equal(const struct schedule *a, const struct schedule *b);
void schedule_release(struct schedule *schedule);

/* Returns the minimum number of consecutive phases that yield the exact global average from any
 * start, or 0 if they never do. */
int schedule_exact_after(const struct schedule *schedule);
/* Upper bound of the factor by which the distance from the mean (2-norm) shrinks in one period; 0
 * if the average is exact. */
double schedule_contraction(const struct schedule *schedule);

/* Consensus distance: root mean square of the ranks' distances from their mean after a step, if
 * each rank's updates have size 1 and no common direction. 0: all ranks agree. */
double schedule_distance(const struct schedule *schedule);

/* Validates an untrusted schedule: every rank once in each phase, and no empty group. */
int schedule_check(const struct schedule *schedule, struct error *err);
struct json *schedule_json(const struct schedule *schedule);	/* [[[0,1],[2,3]],[[0,2],[1,3]]] */
struct json *partition_json(const struct partition *partition); /* a list of ranks per group */
int schedule_from_json(struct schedule *out, const struct json *json, struct error *err);

#endif
