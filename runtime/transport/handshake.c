/*
 * From a socket to an authenticated stream of a known rank. The dialling side sends its hello
 * together with the end of TLS's handshake, and the other one answers with its own. A full-size
 * packet of padding follows each hello, so that a path with an MTU black hole is never used. Then
 * both sides acknowledge. Neither side writes while it waits for an answer, so that no older bytes
 * are in flight when a direction switches to plain bytes.
 */
#include "runtime/transport/handshake.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "runtime/transport/tcp_path.h"
#include "runtime/transport/tls.h"

enum message { HELLO, PADDING, ACKNOWLEDGEMENT };

struct step {
	enum message message;
	bool sends; /* else it receives */
	bool last;  /* last message of its direction before plain bytes */
};

static const struct step dialling[] = {
	{ .message = HELLO, .sends = true },
	{ .message = PADDING, .sends = true },
	{ .message = HELLO },
	{ .message = PADDING, .last = true },
	{ .message = ACKNOWLEDGEMENT, .sends = true, .last = true },
	{ .message = ACKNOWLEDGEMENT },
};
static const struct step accepting[] = {
	{ .message = HELLO },
	{ .message = PADDING },
	{ .message = HELLO, .sends = true },
	{ .message = PADDING, .sends = true, .last = true },
	{ .message = ACKNOWLEDGEMENT, .last = true },
	{ .message = ACKNOWLEDGEMENT, .sends = true },
};

static const double stall_s = 1.5; /* a packet that is missing for this long was lost repeatedly */

static const unsigned char acknowledgement = 'A';

static struct handshake *handshake_start(int fd, bool dials, struct tls_setup *setup,
					 const struct hello *mine, struct error *err)
{
	struct handshake *handshake = xcalloc(1, sizeof(*handshake));

	handshake->stream = (struct stream){ .fd = fd, .tls = tls_new(setup, fd, dials, err) };
	handshake->mine = *mine;
	handshake->dials = dials;
	handshake->events = dials ? POLLOUT : POLLIN;
	if (!handshake->stream.tls) {
		handshake_free(handshake);
		return NULL;
	}
	return handshake;
}

struct handshake *handshake_accept(int fd, struct tls_setup *setup, const struct hello *mine,
				   struct error *err)
{
	struct handshake *handshake = handshake_start(fd, false, setup, mine, err);

	if (handshake) {
		handshake->connected = true;
		sock_peer_name(handshake->name, fd);
	}
	return handshake;
}

struct handshake *handshake_dial(const char *address, uint16_t port, int expected,
				 struct tls_setup *setup, const struct hello *mine,
				 struct error *err)
{
	struct handshake *handshake;
	int fd;

	if (sock_dial(&fd, address, port, err) < 0)
		return NULL;
	handshake = handshake_start(fd, true, setup, mine, err);
	if (handshake)
		handshake->expected = expected;
	return handshake;
}

/* Transfers the bytes of one step: 1 complete, 0 not yet, -1 lost. */
static int handshake_move(struct handshake *h, const struct step *step, struct error *err)
{
	size_t length = step->message == HELLO ? HELLO_BYTES : 1;

	if (step->message == PADDING)
		length = step->sends ? h->mine.padding : h->theirs.padding;
	if (step->sends && h->done == 0) {
		if (step->message == HELLO)
			hello_put(&h->mine, h->message);
		else
			memset(h->message, acknowledgement, length);
	}
	while (h->done < length) {
		struct iovec part = { h->message + h->done, length - h->done };
		long moved = step->sends
				     ? stream_write(&h->stream, &part, 1, err)
				     : stream_read(&h->stream, part.iov_base, part.iov_len, err);

		if (moved <= 0)
			return (int)moved;
		h->done += (size_t)moved;
	}
	return step->sends ? stream_flush(&h->stream, err) : 1;
}

/* The accepting side answers with the number of bytes that it has, or without an attempt if it
 * cannot resume the connection. */
static void accept_attempt(struct handshake *h)
{
	if (h->resume && h->resume(h->arg, &h->theirs, &h->mine.received) == 0)
		h->mine.attempt = h->theirs.attempt;
}

/* Compares the hellos, once both sides have both. */
static int handshake_compare(const struct handshake *h, struct error *err)
{
	if (hello_match(&h->mine, &h->theirs, err) < 0)
		return -1;
	if (h->dials && h->theirs.rank != h->expected)
		return error_set(err, "connected to the wrong peer (rank %d)", h->theirs.rank);
	if (h->mine.attempt != h->theirs.attempt)
		return error_set(err, "connection closed");
	return 0;
}

static int take_hello(struct handshake *h, struct error *err)
{
	struct error ignored; /* the accepting side compares them again after its own hello */

	if (hello_get(&h->theirs, h->message, err) < 0)
		return -1;
	if (h->theirs.padding > sizeof(h->message))
		return error_set(err, "the peer is not using the dstrain protocol");
	if (h->dials && handshake_compare(h, err) < 0)
		return -1;
	h->greeted = hello_match(&h->mine, &h->theirs, &ignored) == 0;
	if (h->greeted && !h->dials && h->theirs.attempt)
		accept_attempt(h);
	return 0;
}

/* Checks the message received; switches to plain bytes after the last message of a direction. */
static int handshake_finish_step(struct handshake *h, const struct step *step, struct error *err)
{
	bool turns = step->last && !h->mine.encrypt;

	if (step->sends) {
		if (turns)
			h->stream.plain_out = true;
		/* Only here, as the dialling side has this one's hello by now, and can report the
		 * mismatch, too. */
		return step->message == HELLO && !h->dials ? handshake_compare(h, err) : 0;
	}
	if (step->message == ACKNOWLEDGEMENT && h->message[0] != acknowledgement)
		return error_set(err, "the peer is not using the dstrain protocol");
	if (step->message == HELLO && take_hello(h, err) < 0)
		return -1;
	return turns ? stream_plain_in(&h->stream, err) : 0;
}

static enum handshake_result exchange(struct handshake *h, struct error *err)
{
	const struct step *steps = h->dials ? dialling : accepting;

	for (; h->step < ARRAY_SIZE(dialling); h->step++, h->done = 0) {
		const struct step *step = &steps[h->step];
		int moved;

		h->ready = h->gated && step->sends && step->message == ACKNOWLEDGEMENT;
		if (h->ready)
			return HANDSHAKE_PENDING;
		moved = handshake_move(h, step, err);
		h->events = step->sends ? POLLOUT : POLLIN;
		if (moved == 0)
			return HANDSHAKE_PENDING;
		if (moved < 0)
			return tls_was_refused(h->stream.tls) ? HANDSHAKE_REFUSED
							      : HANDSHAKE_BROKEN;
		if (handshake_finish_step(h, step, err) < 0)
			return HANDSHAKE_REFUSED;
		h->progressed = clock_now();
	}
	return HANDSHAKE_DONE;
}

/* Completes the hello with what the kernel has learned about the path. Segments larger than jumbo
 * frames belong to the loopback interface, which needs no test. */
static void describe_path(struct handshake *h)
{
	unsigned segment = tcp_path_segment(h->stream.fd);

	h->mine.padding = segment <= sizeof(h->message) ? (uint16_t)segment : 0;
	if (h->dials && h->mine.pair_streams == 0)
		h->mine.pair_streams =
			tcp_path_streams(tcp_path_round_trip(h->stream.fd), h->mine.world);
}

bool handshake_is_stalled(const struct handshake *h)
{
	const struct step *step = &(h->dials ? dialling : accepting)[h->step];

	if (h->step == 0 || h->step == ARRAY_SIZE(dialling) || !h->mine.padding ||
	    clock_now() < h->progressed + stall_s)
		return false;
	return step->message == PADDING || sock_unsent(h->stream.fd) >= h->mine.padding;
}

enum handshake_result handshake_step(struct handshake *h, struct error *err)
{
	int status = 1;

	if (!h->connected) {
		if (sock_connected(h->stream.fd, err) < 0)
			return HANDSHAKE_BROKEN;
		h->connected = true;
		sock_peer_name(h->name, h->stream.fd);
	}
	if (!h->secure)
		status = tls_handshake(h->stream.tls, err);
	if (status < 0 && !tls_was_refused(h->stream.tls))
		return HANDSHAKE_BROKEN;
	if (status < 0) {
		error_prefix(err, "authentication failed (the peer does not have this run's key)");
		return HANDSHAKE_REFUSED;
	}
	h->events = tls_wants_write(h->stream.tls) ? POLLOUT : POLLIN;
	if (status == 0)
		return HANDSHAKE_PENDING;
	if (!h->secure)
		describe_path(h);
	h->secure = true;
	return exchange(h, err);
}

void handshake_free(struct handshake *handshake)
{
	if (handshake->stream.fd >= 0)
		stream_close(&handshake->stream);
	free(handshake);
}
