/* A bidirectional byte stream over TLS, over plain TCP after an authenticated handshake, or over
 * shared memory, in which case the socket only signals the end. */
#ifndef DSTRAIN_RUNTIME_STREAM_H
#define DSTRAIN_RUNTIME_STREAM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/transport/pipe.h"

struct error;
struct iovec;
struct pollfd;
struct tls;

struct stream {
	int fd; /* owned */
	struct tls *tls;
	bool plain_in, plain_out; /* set plain_out only after a complete flush */
	uint64_t plain_sent;	  /* without TLS, or through shared memory */
	struct pipe_end in, out;  /* unused without shared memory */
	bool hung_up;		  /* the socket's connection has ended */
	bool relayed;		  /* the socket is connected to a relay */
};

/* Switches reads to plaintext. -1: TLS has already consumed some of the plaintext. */
int stream_plain_in(struct stream *stream, struct error *err);

/* Switches to shared memory. -1: bytes are still in flight through the socket. */
int stream_use_pipes(struct stream *stream, const struct pipe_end *in, const struct pipe_end *out,
		     struct error *err);

/* Events to poll for; `blocked`: the socket or pipe is full. */
struct pollfd stream_poll(const struct stream *stream, bool blocked);
/* Work to do after poll: POLLIN, POLLOUT. */
short stream_events(struct stream *stream, short revents, bool blocked);
bool stream_holds_input(const struct stream *stream); /* buffered, which poll does not report */

/* As sock_read and sock_write. Buffered bytes count as written. */
long stream_read(struct stream *stream, void *bytes, size_t length, struct error *err);
long stream_write(struct stream *stream, const struct iovec *parts, int count, struct error *err);
/* Returns 1 when everything is written, 0 if bytes remain, and -1 if the connection is lost. */
int stream_flush(struct stream *stream, struct error *err);
/* Returns an upper bound on the written bytes that would be lost if the connection broke now. */
size_t stream_unconfirmed(const struct stream *stream);
bool stream_was_refused(const struct stream *stream); /* TLS failed, not the connection */
uint64_t stream_wire_sent(const struct stream *stream);
void stream_end(struct stream *stream); /* half-close: the peer reads all bytes, then EOF */
void stream_close(struct stream *stream);

#endif
