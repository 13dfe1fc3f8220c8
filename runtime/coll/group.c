/* An ordered subset of the ranks. */
#include "runtime/coll/group.h"

struct group group_world(int *ranks, int world, int rank)
{
	for (int i = 0; i < world; i++)
		ranks[i] = i;
	return (struct group){ .ranks = ranks, .count = world, .index = rank };
}

int group_neighbour(const struct group *group, int distance)
{
	return group->ranks[(group->index + distance + group->count) % group->count];
}

int group_index(const struct group *group, int rank)
{
	int index = 0;

	while (group->ranks[index] != rank)
		index++;
	return index;
}

void group_reorder(struct group *world, const int *ranks)
{
	int own = world->ranks[world->index];

	world->id = 1; /* group 0 has the ranks in the order of their numbers */
	world->ranks = ranks;
	world->index = group_index(world, own);
}
