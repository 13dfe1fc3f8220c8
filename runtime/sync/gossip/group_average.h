/*
 * Asynchronous averages without a server. A rank that finished a step waits for a meeting: a group
 * of waiting ranks that exchange weights, mix them, and continue. A pure state machine, the rule,
 * forms the groups. Its state is a token, which one rank holds at a time; with each meeting it goes
 * to the member that became ready last.
 *
 *	ready	a rank waits: sent to the last known holder of the token, and forwarded from there
 *	go	to the members of a meeting: its number, and the list of members
 *	token	the state of the rule
 *	weights	of a member, to the members that it mixes with
 *
 * The token moves with the number of each meeting. A `ready` names the number by which it was
 * forwarded: a receiver that was given the token with a later number knows a later holder; one that
 * was not yet given it keeps the `ready` until the token arrives. So numbers rise along the path,
 * and each `ready` reaches the token in any order of messages. Progress threads do all of it: only
 * the rule makes ranks wait for one that computes. tests/spin/aau.pml is a model of this.
 *
 * Messages are sent only in answer to a served one, or by ranks that finish a step: so at a cut,
 * meetings that were started are complete, and average_settle does the rest.
 */
#ifndef DSTRAIN_RUNTIME_SYNC_GOSSIP_GROUP_AVERAGE_H
#define DSTRAIN_RUNTIME_SYNC_GOSSIP_GROUP_AVERAGE_H

#include <stddef.h>
#include <stdint.h>

#include "runtime/sync/core/sync.h"

struct buf;
struct group_average;
struct wire;

/* Ranks are identified by their places in the world. `search` is the state of a rule; calls are
 * serialised. */
struct group_rule {
	/* `index` finished a step, and waits. Returns the size of the meeting that starts now; 0:
	 * none. All members wait, and *members (borrowed until the next call) ends with `index`. */
	int (*ready)(void *search, int index, const int **members);
	/* Resets the state: no rank waits. */
	void (*reset)(void *search);
	/* Serialises the state that differs between ranks, for the next holder; -1: malformed. */
	void (*put)(const void *search, struct buf *out);
	int (*get)(void *search, struct wire *from);
	/* part[i] is the mixing weight of member i in the result of member number `of`; 0: these
	 * two exchange nothing. The weights sum to 1, and are symmetric. */
	void (*parts)(const void *search, const int *members, int count, int of, double *part);
};

/* Borrows all arguments. No rank mixes with more than `partners` others at once. */
struct group_average *group_average_new(const struct sync_env *env, const struct group_rule *rule,
					void *search, int partners);
void group_average_free(struct group_average *average); /* may be NULL */

/* Operations of these names for strategies whose state begins with its meeting. */
extern const struct sync_async group_average_async;
void group_average_serve(void *state, int peer, uint64_t tag, const void *bytes, size_t length);
void group_average_report(void *state, struct drift *drift);

/* Decodes a `go`, for tests: members[most], their number, the meeting's number; 0: another
 * message. */
int group_average_members(uint64_t tag, const void *bytes, size_t length, int *members, int most,
			  uint64_t *number);

#endif
