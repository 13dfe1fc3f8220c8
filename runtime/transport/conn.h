/* One connection to a peer: messages between its stream and the mailbox. For one thread at a time.
 */
#ifndef DSTRAIN_RUNTIME_CONN_H
#define DSTRAIN_RUNTIME_CONN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct conn;
struct error;
struct mailbox;
struct net_overhead;
struct net_request;
struct pipe_end;
struct pollfd;
struct stream;

/* Takes ownership of the stream. `box` is borrowed. `number`: index among the connections to the
 * peer. */
struct conn *conn_new(struct mailbox *box, int peer, int number, uint32_t view,
		      const struct stream *stream);
void conn_free(struct conn *conn); /* may be NULL; after mailbox_lose, or with the mailbox unused */
void conn_close(struct conn *conn); /* call after its loss; may be called again */

/*
 * A connection that broke can be resumed on another stream. Before its first message: conn_keep
 * keeps the bytes that it then needs. conn_suspend ends the old stream, after reading all that has
 * arrived; false: the peer has ended the connection, or it cannot be resumed. conn_resume continues
 * it where the peer stopped reading, after `received` bytes; takes ownership of the stream. It
 * fails if earlier streams have delivered nothing for `stall_s`.
 */
void conn_keep(struct conn *conn, double stall_s);
bool conn_suspend(struct conn *conn);
/* After conn_suspend failed: one side has ended the connection, after its last message. */
bool conn_has_ended(const struct conn *conn);
bool conn_is_suspended(const struct conn *conn);
uint64_t conn_received(const struct conn *conn); /* bytes of messages and their headers */
int conn_resume(struct conn *conn, const struct stream *stream, uint64_t received,
		struct error *err);
/* Ends the use of a lent request's bytes, as their owner waits for that. */
void conn_settle(struct conn *conn, const struct net_request *request);
bool conn_is_tuned(const struct conn *conn);	  /* false: a long path without BBR */
void conn_limit(struct conn *conn, size_t bytes); /* of the receive window, also after resuming */
void conn_trim(struct conn *conn); /* returns memory of bytes that the peer has received */

/* Both continue until the socket is exhausted or a message is complete, up to a fair limit. 1:
 * bytes were moved; 0: none; -1: the peer is lost. */
int conn_read(struct conn *conn, struct error *err);
int conn_write(struct conn *conn, struct error *err);
bool conn_has_input(const struct conn *conn);	/* call conn_read without polling */
bool conn_wants_write(const struct conn *conn); /* call conn_write when the socket has room */
struct net_overhead conn_overhead(const struct conn *conn);

/* Sends messages through shared memory from here on; before the first user message. */
int conn_use_pipes(struct conn *conn, const struct pipe_end *in, const struct pipe_end *out,
		   struct error *err);

/*
 * Polling: conn_poll returns what to poll for. conn_before_sleep, called before a thread sleeps in
 * poll, is true if there is work and it must not sleep. conn_events converts poll's result to the
 * work to do: POLLIN and POLLOUT.
 */
struct pollfd conn_poll(const struct conn *conn);
bool conn_before_sleep(struct conn *conn);
short conn_events(struct conn *conn, short revents);

void conn_end(struct conn *conn); /* all messages are written: signals the end to the peer */
bool conn_delivered(const struct conn *conn); /* the peer's host has received everything */

#endif
