/*
 * A group's region of shared memory, which holds each member's progress counter and data. Progress
 * is counted in steps since coll_channel_open; every member of a collective takes the same number
 * of steps.
 */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_CHANNEL_H
#define DSTRAIN_RUNTIME_COLL_COLL_CHANNEL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/transport/transport.h"

struct error;
struct group;

enum {
	COLL_CHANNELS = 16,	      /* only groups with a smaller id use shared memory */
	COLL_CHANNEL_RANKS = 64,      /* maximum ranks per host */
	COLL_CHANNEL_BOARD = 4 << 10, /* bytes of each rank's region reserved for counters */
};

/* State of one collective, on the caller's stack. All fields are private. */
struct coll_channel {
	struct net *net;
	const struct group *group;
	const struct net_shared *shared;
	uint32_t start[COLL_CHANNEL_RANKS]; /* previous steps with each member */
	int place;			    /* this rank's index on the host */
	unsigned half;
};

/* True if all members share memory with this rank. */
bool coll_channel_serves(const struct net *net, const struct group *group);
/* Blocks only if the channel was last used by a different group. */
int coll_channel_open(struct coll_channel *channel, struct net *net, const struct group *group,
		      struct error *err);
/* Call when this rank has finished reading. `steps` is the number of steps in this collective. */
void coll_channel_close(struct coll_channel *channel, uint32_t steps);

/* Returns a member's buffer of coll_channel_capacity bytes, which only that member writes. The size
 * is the same on all members, and larger for group 0 than for other groups. */
unsigned char *coll_channel_bytes(const struct coll_channel *channel, int member);
size_t coll_channel_capacity(const struct coll_channel *channel);

/* Publishes that this rank has completed `steps` steps, and makes its earlier writes visible. */
void coll_channel_advance(struct coll_channel *channel, uint32_t steps);
/* Waits until the `count` members starting at `first` (modulo the group size, and skipping this
 * rank) have completed `steps` steps. Fails like net_wait. */
int coll_channel_wait(struct coll_channel *channel, int first, int count, uint32_t steps,
		      struct error *err);
/* Waits until all members have closed the collectives before this one. */
int coll_channel_settle(struct coll_channel *channel, struct error *err);

/* Single-step collectives are double-buffered: channel->half is the half that this rank may
 * write. Returns the half that a member has written. */
unsigned coll_channel_half_of(const struct coll_channel *channel, int member);

#endif
