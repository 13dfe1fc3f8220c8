/* The requests of one rank: matches posted receives with arriving messages, queues sends, and lets
 * threads wait for both. The transport does the I/O. */
#ifndef DSTRAIN_RUNTIME_MAILBOX_H
#define DSTRAIN_RUNTIME_MAILBOX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/transport/transport.h"

struct mailbox;

/* Borrows the pointers of env until mailbox_stop or mailbox_free, whichever comes first. There are
 * streams[peer] connections to each peer (borrowed; final before the first send to it); the tag of
 * a send selects one. `streams` may be NULL without mailbox_post_send. */
struct mailbox *mailbox_new(const struct net_env *env, const int *streams, net_handler *deliver,
			    void *arg);
void mailbox_free(struct mailbox *box); /* may be NULL */

/*
 * I/O callbacks for a transport without threads, called by the leader among the waiting threads.
 * `drive` does I/O until an event that may affect `awaited`, or until `until` (clock_now). `wake`
 * makes it return early, and must not block or call the mailbox.
 */
struct mailbox_engine {
	void (*drive)(void *arg, const struct net_request *awaited, double until);
	void (*wake)(void *arg);
	void *arg;
};
void mailbox_set_engine(struct mailbox *box, const struct mailbox_engine *engine); /* call first */

/* Takes leadership briefly, for a thread that does I/O while no thread is waiting. */
bool mailbox_lead(struct mailbox *box); /* false: another thread leads */
void mailbox_leave(struct mailbox *box);
/* Sleeps while waiting threads do the I/O, and up to `quiet_s` longer. Returns early if there are
 * unsolicited messages to deliver, or after mailbox_rouse. */
void mailbox_rest(struct mailbox *box, double quiet_s);
void mailbox_rouse(struct mailbox *box);

/* Operations of struct transport. */
void mailbox_post_send(struct mailbox *box, struct net_request *request);
void mailbox_post_recv(struct mailbox *box, struct net_request *request);
int mailbox_wait(struct mailbox *box, struct net_request *request, double deadline,
		 struct error *err);
void mailbox_abort(struct mailbox *box, const char *why);
void mailbox_revoke(struct mailbox *box, bool revoked);

/* Every request that involves `peer` fails, now and later, with "lost rank 3 (node3): WHY".
 * Complete messages from it can still be received; a partial one is dropped. */
void mailbox_lose(struct mailbox *box, int peer, const char *why);
const char *mailbox_problem(struct mailbox *box, int peer); /* the error text; NULL: no error */
int mailbox_check(struct mailbox *box, int peer, struct error *err);
/* Completes a send that was never queued, or was lent. */
void mailbox_finish(struct mailbox *box, struct net_request *request, const char *problem);

/*
 * The oldest send to `peer` on `stream`, or NULL. Its bytes are valid until mailbox_sent, which
 * must follow soon, without waiting for the network. If a partly sent message is gone at the next
 * call, its owner has cancelled it, and the peer is lost.
 */
struct net_request *mailbox_sending(struct mailbox *box, int peer, int stream);
/* `whole`: this was the end of the message, which is completed unless it is lent. */
void mailbox_sent(struct mailbox *box, int peer, int stream, bool whole);
bool mailbox_has_sends(struct mailbox *box, int peer, int stream);

/* Header of a message. */
struct envelope {
	uint32_t view;
	uint64_t tag, length;
};

/* A message being received. All fields belong to the mailbox. */
struct arrival {
	struct arrival *next;
	struct net_request *into; /* the posted receive, or a message to keep */
	int peer;
	size_t capacity; /* allocated bytes; grows with an unexpected message */
	bool posted;	 /* `into` is a posted receive */
	bool dropped;
	bool pinned;
};

/* Selects the destination of the bytes: directly in a posted receive if there is one. */
void mailbox_begin(struct mailbox *box, struct arrival *arrival, int peer,
		   const struct envelope *envelope);
/* Returns the buffer for the message's bytes from offset `at`, once all earlier bytes have arrived,
 * and sets its size, which is at least 1. Valid until mailbox_unpin, which must follow soon. */
unsigned char *mailbox_pin(struct mailbox *box, struct arrival *arrival, size_t at,
			   size_t *capacity);
void mailbox_unpin(struct mailbox *box, struct arrival *arrival);
void mailbox_end(struct mailbox *box, struct arrival *arrival); /* all bytes have arrived */

/* Calls the handler for each unsolicited message that has arrived; with `stay` it also waits for
 * more, until mailbox_stop. */
void mailbox_deliver(struct mailbox *box, bool stay);
bool mailbox_has_unsolicited(struct mailbox *box); /* unsolicited messages are waiting */
void mailbox_stop(struct mailbox *box);

#endif
