/*
 * Asynchronous averaging without a server. After each step, a rank waits to join an averaging
 * group, whose members exchange and mix their weights and then continue. A pure state machine,
 * the rule, forms the groups. Its state is a token that one rank holds at a time, and that
 * passes to the last member to join each group. The messages are:
 *
 *	READY	a rank is waiting; sent to the last known token holder and forwarded
 *	START	the group's number and members; sent to the members
 *	TOKEN	the rule's state
 *	WEIGHTS	a member's weights; sent to the members that it mixes with
 *
 * The token carries the group's number, and READY carries the number that it was routed by. A
 * receiver that has seen a later number forwards READY to the later holder; a receiver that is
 * still expecting the token queues it. Numbers therefore increase along the path, and READY
 * reaches the token in any message order. Progress threads handle all messages, so only the rule
 * can make ranks wait for a computing rank. tests/extended/spin/aau.pml models this protocol.
 *
 * Ranks send messages only in response to a message or at the end of a step. At a cut, every
 * started group therefore has all of its weights, and settle() completes the average.
 */
#ifndef DSTRAIN_RUNTIME_SYNC_GOSSIP_GROUP_AVERAGE_H
#define DSTRAIN_RUNTIME_SYNC_GOSSIP_GROUP_AVERAGE_H

#include <stddef.h>
#include <stdint.h>

#include "runtime/sync/core/strategy.h"

struct buf;
struct group_average;
struct wire;

/* Ranks are identified by their index in the world. `search` is the rule's state. Calls are
 * serialised. */
struct group_rule {
	/* Records that rank `index` is waiting. Returns the size of the group that starts now,
	 * or 0. *members lists waiting ranks, ends with `index`, and is valid until the next
	 * call. */
	int (*ready)(void *search, int index, const int **members);
	/* Resets the state: no rank waits. */
	void (*reset)(void *search);
	/* Serialise and restore the state that travels with the token. get returns -1 if it is
	 * malformed. */
	void (*put)(const void *search, struct buf *out);
	int (*get)(void *search, struct wire *from);
	/* Sets part[i] to the mixing weight of member i in the result of member `of`; with 0,
	 * the two exchange nothing. The weights are symmetric and sum to 1. */
	void (*parts)(const void *search, const int *members, int count, int of, double *part);
};

/* Borrows all arguments. No rank mixes with more than `partners` others at once. The strategy
 * owns the result, as with sync_own. */
struct group_average *group_average_new(const struct sync_env *env, const struct group_rule *rule,
					void *search, int partners);

/* Callbacks for strategies whose state begins with a pointer to their group_average. */
extern const struct sync_async group_average_async;
void group_average_serve(void *state, int peer, uint64_t tag, const void *bytes, size_t length);
void group_average_report(void *state, struct drift *drift);

/* For tests. Decodes a START message into members[most] and *number, and returns the member
 * count. Returns 0 for other messages. */
int group_average_members(uint64_t tag, const void *bytes, size_t length, int *members, int most,
			  uint64_t *number);

#endif
