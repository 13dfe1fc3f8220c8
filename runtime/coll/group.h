/* An ordered subset of the ranks, on which collectives run. */
#ifndef DSTRAIN_RUNTIME_COLL_GROUP_H
#define DSTRAIN_RUNTIME_COLL_GROUP_H

#include <stdint.h>

struct coll_cost;
struct coll_parts;

struct group {
	const int *ranks; /* [count], borrowed; the same order on every member */
	int count;
	int index;		      /* this rank's index in `ranks` */
	uint64_t id;		      /* groups in use at the same time need different ids */
	const struct coll_cost *cost; /* message cost, the same on every member; NULL: default */
	struct coll_parts *parts;     /* for COLL_HIERARCHICAL; NULL falls back to a ring */
	const int *parents; /* [count] by rank, for COLL_SPANNING_TREE; NULL: COLL_AUTO instead */
};

/* The ranks 0 .. world-1 as group 0. The caller provides the array ranks[world]. */
struct group group_world(int *ranks, int world, int rank);
int group_index(const struct group *group, int rank); /* index of a member */
/* Gives the group of all ranks another order, `ranks` [count], which it borrows. */
void group_reorder(struct group *world, const int *ranks);
/* Returns the rank `distance` positions after this rank; negative distances go backwards. */
int group_neighbour(const struct group *group, int distance);

#endif
