/* A bidirectional byte stream over TLS, over plain TCP after an authenticated handshake, or over
 * shared memory, in which case the socket only signals the end. */
#define _GNU_SOURCE /* POLLRDHUP */
#include "runtime/transport/stream.h"

#include <poll.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/system/sock.h"
#include "runtime/transport/tls.h"

int stream_plain_in(struct stream *stream, struct error *err)
{
	if (tls_holds_input(stream->tls))
		return error_set(
			err,
			"received unencrypted data before the handshake finished (protocol error)");
	stream->plain_in = true;
	return 0;
}

int stream_use_pipes(struct stream *stream, const struct pipe_end *in, const struct pipe_end *out,
		     struct error *err)
{
	int flushed = stream_flush(stream, err);

	if (flushed <= 0)
		return flushed < 0 ? -1 : error_set(err, "the peer stopped receiving");
	stream->in = *in;
	stream->out = *out;
	return 0;
}

struct pollfd stream_poll(const struct stream *stream, bool blocked)
{
	int events = stream->in.memory ? POLLRDHUP : POLLIN | (blocked ? POLLOUT : 0);

	return (struct pollfd){ .fd = stream->fd, .events = (short)events };
}

short stream_events(struct stream *stream, short revents, bool blocked)
{
	bool readable, writable;

	if (!stream->in.memory)
		return revents;
	if (revents & (POLLRDHUP | POLLHUP | POLLERR | POLLNVAL))
		stream->hung_up = true;
	readable = stream->hung_up || pipe_has_input(&stream->in);
	writable = blocked && pipe_is_writable(&stream->out);
	return (short)((readable ? POLLIN : 0) | (writable ? POLLOUT : 0));
}

bool stream_holds_input(const struct stream *stream)
{
	if (stream->in.memory)
		return pipe_has_input(&stream->in);
	return !stream->plain_in && tls_holds_input(stream->tls);
}

static long read_connection(struct stream *stream, void *bytes, size_t length, struct error *err)
{
	return stream->plain_in ? sock_read(stream->fd, bytes, length, err)
				: tls_read(stream->tls, bytes, length, err);
}

/* Bytes written before the connection ended are in the memory when its end is seen. */
static long read_pipe(struct stream *stream, void *bytes, size_t length, struct error *err)
{
	bool hung_up = stream->hung_up;
	long got = pipe_read(&stream->in, bytes, length, err);
	char unused;

	if (got != 0 || !hung_up)
		return got;
	if (read_connection(stream, &unused, 1, err) < 0)
		return -1;
	return error_set(err, "connection closed");
}

long stream_read(struct stream *stream, void *bytes, size_t length, struct error *err)
{
	return stream->in.memory ? read_pipe(stream, bytes, length, err)
				 : read_connection(stream, bytes, length, err);
}

int stream_flush(struct stream *stream, struct error *err)
{
	return stream->plain_out || stream->out.memory ? 1 : tls_flush(stream->tls, err);
}

long stream_write(struct stream *stream, const struct iovec *parts, int count, struct error *err)
{
	long put;

	if (!stream->out.memory && !stream->plain_out)
		return tls_write_parts(stream->tls, parts, count, err);
	put = stream->out.memory ? pipe_write(&stream->out, parts, count, err)
				 : sock_write(stream->fd, parts, count, err);
	stream->plain_sent += put > 0 ? (uint64_t)put : 0;
	return put;
}

/* The peer's kernel confirms bytes that the peer can still read after the connection has ended; but
 * of TLS only whole records. */
size_t stream_unconfirmed(const struct stream *stream)
{
	size_t sent = sock_unsent(stream->fd);

	if (stream->plain_out)
		return sent;
	sent += tls_unsent(stream->tls);
	return sent ? sent + TLS_RECORD : 0;
}

bool stream_was_refused(const struct stream *stream)
{
	return stream->tls && tls_was_refused(stream->tls);
}

uint64_t stream_wire_sent(const struct stream *stream)
{
	return stream->plain_sent + (stream->tls ? tls_wire_sent(stream->tls) : 0);
}

void stream_end(struct stream *stream)
{
	if (!stream->plain_out)
		tls_end(stream->tls);
	sock_end(stream->fd);
}

void stream_close(struct stream *stream)
{
	tls_close(stream->tls);
	close(stream->fd);
	*stream = (struct stream){ .fd = -1 };
}
