/*
 * Pipelined all-to-all exchange of variable-length messages. Each message is sent as soon as it is
 * written and can be read as soon as it arrives. Lengths are not sent in advance, because all
 * members know the maximum. Allocates only when a round is larger than all previous rounds.
 */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_ROUND_H
#define DSTRAIN_RUNTIME_COLL_COLL_ROUND_H

#include <stddef.h>

struct coll_round;
struct error;
struct group;
struct net;

enum coll_pattern {
	COLL_EACH_ITS_OWN, /* a different message for each member */
	COLL_SAME_DIRECT,  /* one message for all, sent to each */
	COLL_SAME_RING	   /* one message for all, forwarded around a ring */
};

struct coll_round *coll_round_new(int world);
void coll_round_free(struct coll_round *round); /* may be NULL */

/*
 * Begins round `number`; several rounds with ascending numbers may be in progress. At most in[i]
 * bytes come from member i and at most out[i] go to it (for a common message, out[this member]); 0
 * means no message. The limits must match the other member's. In a ring, all members pass the same
 * `in`, except for their own entry. Borrows the net and the group until coll_round_end.
 */
void coll_round_begin(struct coll_round *round, struct net *net, const struct group *group,
		      enum coll_pattern pattern, size_t number, const size_t *in,
		      const size_t *out);
/* Returns the buffer for the message to member i (for a common message, pass this member), to be
 * sent with coll_round_send. A common message must be sent before any message is taken. */
unsigned char *coll_round_buffer(struct coll_round *round, int i);
void coll_round_send(struct coll_round *round, int i, size_t length);
/* Waits for the message from member i, which is valid until the round ends. For common messages, i
 * may be this member. Returns NULL on failure. All messages must be taken, in any order. */
const unsigned char *coll_round_take(struct coll_round *round, int i, size_t *length,
				     struct error *err);
/* Waits until all messages are sent. */
int coll_round_end(struct coll_round *round, struct error *err);
/* Sends all pending messages without ending the round. Call it before failing on another member's
 * invalid message, so that the other members can progress and detect the same error. */
void coll_round_flush(struct coll_round *round);
/* Reclaims the buffers after a failure and net_abort. Safe when no round is in progress. */
void coll_round_abandon(struct coll_round *round);

#endif
