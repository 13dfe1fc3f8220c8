/* Internal to the mailbox*.c files: the state of a mailbox. */
#ifndef DSTRAIN_RUNTIME_TRANSPORT_MAILBOX_STATE_H
#define DSTRAIN_RUNTIME_TRANSPORT_MAILBOX_STATE_H

#include <pthread.h>

#include "runtime/transport/mailbox.h"
#include "runtime/transport/queue.h"

struct inbox {
	struct queue receives; /* posted, without a message yet */
	struct queue kept;     /* unexpected messages, without a receive yet */
	char *problem;	       /* reason for the loss of the peer, or NULL */
};

struct send_queue {
	struct queue sends;
	bool begun;  /* the first send is partly sent */
	bool pinned; /* the transport is reading the first send's bytes */
};

/* Leader/followers pattern: one thread at a time does the I/O, and waiting threads take priority
 * over the progress thread. */
struct leader {
	bool taken;
	const struct net_request *awaited; /* request awaited by the leader, or NULL */
	uint64_t terms;			   /* number of leaders that waited for a request */
	uint64_t terms_seen;		   /* value at the progress thread's last check */
	bool resting; /* the progress thread needs a signal when the leader leaves */
};

/* The lock guards all members below, and the requests and arrivals in this mailbox. */
struct mailbox {
	struct net_env env;
	const int *streams; /* [world] */
	struct mailbox_engine engine;
	net_handler *deliver;
	void *arg;
	pthread_mutex_t lock;
	pthread_cond_t change;		/* a request is done, bytes unpinned, no leader, or abort */
	pthread_cond_t pending;		/* an unsolicited message, no leader, rouse, or stop */
	struct inbox *inboxes;		/* [world] */
	struct send_queue *send_queues; /* [world * NET_STREAMS_MAX] */
	struct leader leader;
	struct queue unsolicited; /* unsolicited messages */
	struct arrival *arrivals;
	char **errors; /* [error_count] error texts of requests */
	size_t error_count;
	const char *why;    /* reason of the abort, or NULL */
	size_t waiting;	    /* threads that wait without leading */
	size_t withdrawing; /* threads that wait for bytes to be unpinned */
	bool roused, stopped;
};

struct send_queue *mailbox_send_queue(struct mailbox *box, int peer, int stream);
/* Allocates memory for an unexpected message, but not yet for all of its declared length. */
void mailbox_begin_message(struct arrival *arrival, uint64_t tag, size_t length);
/* Fails all posted requests that involve `peer`. The caller holds the lock. */
void mailbox_fail_peer(struct mailbox *box, int peer, const char *why);

#endif
