/* One connection to a peer, which moves messages between a stream and the mailbox. Not thread-safe.
 */
#ifndef DSTRAIN_RUNTIME_CONN_H
#define DSTRAIN_RUNTIME_CONN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct conn;
struct error;
struct mailbox;
struct net_env;
struct net_overhead;
struct net_request;
struct pipe_end;
struct pollfd;
struct stream;

/* Takes ownership of the stream. `box` and `env` are borrowed. `number`: index among the
 * connections to the peer. */
struct conn *conn_new(struct mailbox *box, int peer, int number, const struct net_env *env,
		      const struct stream *stream);
void conn_free(struct conn *conn); /* may be NULL; after mailbox_lose, or with the mailbox unused */
void conn_close(struct conn *conn); /* call after the connection is lost; idempotent */

/*
 * A broken connection can be resumed on another stream. conn_keep, called before the first message,
 * enables the retransmission buffer. conn_suspend drains and closes the old stream; it returns
 * false if the peer has ended the connection or it cannot be resumed. conn_resume takes ownership
 * of a new stream and continues after the `received` bytes that the peer has read. It fails if
 * earlier streams have delivered nothing for `stall_s`.
 */
void conn_keep(struct conn *conn, double stall_s);
bool conn_suspend(struct conn *conn);
/* After conn_suspend failed: true if one side closed the connection cleanly. */
bool conn_has_ended(const struct conn *conn);
bool conn_is_suspended(const struct conn *conn);
uint64_t conn_received(const struct conn *conn); /* bytes of messages and their headers */
int conn_resume(struct conn *conn, const struct stream *stream, uint64_t received,
		struct error *err);
/* Stops using a lent request's buffer, because its owner is waiting for it. */
void conn_settle(struct conn *conn, const struct net_request *request);
bool conn_is_tuned(const struct conn *conn);	  /* false: a long path without BBR */
void conn_limit(struct conn *conn, size_t bytes); /* receive window limit; survives resuming */
void conn_trim(struct conn *conn);		  /* frees acknowledged bytes */

/* Both continue until the socket is exhausted or a message is complete, up to a fair limit. 1:
 * bytes were moved; 0: none; -1: the peer is lost. */
int conn_read(struct conn *conn, struct error *err);
int conn_write(struct conn *conn, struct error *err);
bool conn_has_input(const struct conn *conn);	/* call conn_read without polling */
bool conn_wants_write(const struct conn *conn); /* call conn_write when writable */
struct net_overhead conn_overhead(const struct conn *conn);

/* Sends messages through shared memory from here on; before the first user message. */
int conn_use_pipes(struct conn *conn, const struct pipe_end *in, const struct pipe_end *out,
		   struct error *err);

/*
 * Polling: conn_poll returns the events to poll for. Call conn_before_sleep before sleeping in
 * poll; if it returns true, there is work and the thread must not sleep. conn_events converts
 * poll's result to the work to do: POLLIN and POLLOUT.
 */
struct pollfd conn_poll(const struct conn *conn);
bool conn_before_sleep(struct conn *conn);
short conn_events(struct conn *conn, short revents);

void conn_end(struct conn *conn); /* signals EOF to the peer, once all messages are written */
bool conn_delivered(const struct conn *conn);	 /* the peer's host has received everything */
bool conn_is_in_kernel(const struct conn *conn); /* the open connection uses kernel TLS */

#endif
