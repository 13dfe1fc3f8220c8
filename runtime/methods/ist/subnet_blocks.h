/* Assigns hidden units to ranks, and moves their weights between shards and subnets. */
#ifndef DSTRAIN_RUNTIME_METHODS_IST_SUBNET_BLOCKS_H
#define DSTRAIN_RUNTIME_METHODS_IST_SUBNET_BLOCKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;
struct group;
struct net;
struct subnet;
struct subnet_blocks;

enum subnet_direction { SUBNET_TO_TRAINERS, SUBNET_TO_OWNERS };

/* An array of each of this rank's models (runtime/methods/ist/subnet.h): weights or optimizer
 * state. */
struct subnet_arrays {
	float *shard, *subnet;
};

/* Borrows `subnet`. */
struct subnet_blocks *subnet_blocks_new(const struct subnet *subnet, uint64_t seed);
/* Draws the assignment of a round, which is the same on all ranks. */
void subnet_blocks_draw(struct subnet_blocks *blocks, size_t round);
/* Returns true if this rank trains the output bias in the current round. */
bool subnet_blocks_has_bias(const struct subnet_blocks *blocks);
/* Collective. Copies the elements that are trained in the current round. */
int subnet_blocks_move(struct subnet_blocks *blocks, struct net *net, const struct group *group,
		       enum subnet_direction direction, struct subnet_arrays arrays,
		       struct error *err);
void subnet_blocks_free(struct subnet_blocks *blocks); /* may be NULL */

#endif
