/*
 * One connection to a peer. A frame is magic, view, tag and length, little-endian, then the
 * message. Headers and small messages pass through a buffer; the rest of a large one is read
 * directly to its destination.
 */
#include "runtime/transport/conn.h"

#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/system/clock.h"
#include "lib/system/sock.h"
#include "runtime/transport/frame.h"
#include "runtime/transport/mailbox.h"
#include "runtime/transport/resend.h"
#include "runtime/transport/stream.h"
#include "runtime/transport/tcp_path.h"
#include "runtime/transport/tls.h"

enum {
	INPUT_BYTES = FRAME_BYTES + (4 << 10), /* small, as the bytes after a header are copied */
	SHORT_BYTES = 16 << 10,
	FAIR_BYTES = 4 << 20, /* per turn, then the other direction and other peers follow */
	CONFIRM_BYTES = 256 << 10,
};

struct conn {
	struct mailbox *box;
	struct stream stream;
	int peer, number;
	const struct net_env *env;
	bool tuned;    /* result of tcp_path_tune */
	size_t window; /* limit of the receive window; 0: none */
	uint64_t payload_sent;
	struct net_overhead overhead; /* control: bytes of the handshakes */

	/* State of a connection that can be resumed. */
	bool resumable, suspended;
	bool exhausted;	      /* the stream has failed, and everything before that was read */
	bool final;	      /* the peer has ended the connection, or sent invalid data */
	bool end_received;    /* the peer has ended the connection */
	bool end_sent;	      /* the last header is in `resend` */
	uint64_t received;    /* bytes read */
	uint64_t completed;   /* bytes of the messages sent, without the present one */
	uint64_t wire_before; /* bytes sent on earlier streams */
	uint64_t wire_end;    /* bytes sent on this one when it was `ended` */
	struct resend resend; /* the end of `completed` */
	size_t lacking;	      /* while suspended: an upper limit of what the peer lacks of it */
	size_t again;	      /* bytes at its end to send again, before the present message */
	/* On a relayed stream: bytes acknowledged by the peer, and by this side. */
	uint64_t confirmed, acknowledged;
	uint64_t stuck_at;  /* bytes that the peer had at the last resumption */
	double stuck_since; /* time since which it has lacked the next one; 0: it lacked none */
	double stall_s;

	/* State of the message being sent. */
	bool sending, blocked, ended;
	struct buf header_out;
	size_t sent; /* bytes sent of header and message */

	/* State of the message being received. */
	bool arriving, more;
	uint64_t finished; /* number of completed messages */
	struct arrival arrival;
	unsigned char header_in[FRAME_BYTES];
	size_t header_got;
	size_t length, got; /* bytes of the message: expected, received */
	size_t in_at, in_end;
	unsigned char in[INPUT_BYTES];
};

struct conn *conn_new(struct mailbox *box, int peer, int number, const struct net_env *env,
		      const struct stream *stream)
{
	struct conn *conn = xcalloc(1, sizeof(*conn));

	conn->box = box;
	conn->peer = peer;
	conn->number = number;
	conn->env = env;
	conn->stream = *stream;
	conn->overhead.control = stream_wire_sent(stream);
	conn->more = true; /* TLS may have read ahead during the handshake */
	conn->tuned = tcp_path_tune(stream->fd);
	return conn;
}

static void end_stream(struct conn *conn)
{
	sock_end(conn->stream.fd); /* at once, even while a thread polls the socket */
	stream_close(&conn->stream);
	conn->blocked = conn->more = false;
}

void conn_free(struct conn *conn)
{
	if (!conn)
		return;
	if (conn->stream.fd >= 0)
		end_stream(conn);
	buf_release(&conn->header_out);
	resend_release(&conn->resend);
	free(conn);
}

void conn_close(struct conn *conn)
{
	conn->suspended = false;
	resend_return(&conn->resend, 0, NULL); /* all borrowed messages */
	if (conn->stream.fd >= 0)
		end_stream(conn);
}

/* Writes a part of the message; *whole: it was the last one. Returns as stream_write. */
static long write_some(struct conn *conn, const struct net_request *request, bool *whole,
		       struct error *err)
{
	size_t in_header = conn->sent < FRAME_BYTES ? conn->sent : FRAME_BYTES;
	size_t in_message = conn->sent - in_header;
	struct iovec parts[] = {
		{ conn->header_out.data + in_header, FRAME_BYTES - in_header },
		{ (unsigned char *)request->bytes + in_message, request->length - in_message },
	};
	long put = stream_write(&conn->stream, parts, request->length ? 2 : 1, err);

	if (put > 0)
		conn->sent += (size_t)put;
	*whole = conn->sent == FRAME_BYTES + request->length;
	return put;
}

/* An upper limit of the bytes at the end of `completed` that the peer may lack. A relay confirms
 * bytes that then may be lost. */
static size_t unconfirmed_bytes(const struct conn *conn)
{
	uint64_t sent = conn->completed + conn->sent;

	if (conn->suspended)
		return conn->lacking;
	if (conn->stream.relayed)
		return sent > conn->confirmed ? (size_t)(sent - conn->confirmed) : 0;
	return stream_unconfirmed(&conn->stream) + conn->again;
}

/* Copies the last `length` bytes of the parts that were sent, or what the peer may lack of them.
 * Earlier messages are returned to their owners. */
static void keep_copy(struct conn *conn, const struct iovec parts[2], size_t length)
{
	struct resend *resend = &conn->resend;

	if (resend->borrowed.first || resend_is_full(resend, length)) {
		size_t unconfirmed = unconfirmed_bytes(conn);

		length = numbers_min(length, unconfirmed);
		resend_return(resend, unconfirmed - length, resend->borrowed.last);
		resend_trim(resend, unconfirmed - length);
	}
	resend_copy(resend, parts, length);
}

/* Long messages stay where they are until their owners wait: by then, the peer has most of them. */
static bool is_lent(const struct conn *conn, struct net_request *request)
{
	enum net_loan loan = NET_OWNED;

	return (request->length > SHORT_BYTES || conn->resend.borrowed.first) &&
	       atomic_compare_exchange_strong(&request->loan, &loan, NET_LENT);
}

/* Completes the message that was sent, and keeps what the peer may lack of it. */
static void conn_complete(struct conn *conn, struct net_request *request)
{
	const struct iovec parts[] = { { conn->header_out.data, FRAME_BYTES },
				       { request->bytes, request->length } };
	size_t length = request->length;
	bool lent = conn->resumable && is_lent(conn, request);

	if (conn->resumable && !lent)
		keep_copy(conn, parts, FRAME_BYTES + length);
	mailbox_sent(conn->box, conn->peer, conn->number, true);
	if (lent)
		resend_borrow(&conn->resend, request);
	if (lent && length > SHORT_BYTES)
		resend_return(&conn->resend, unconfirmed_bytes(conn), NULL);
	conn->completed += FRAME_BYTES + length;
	conn->payload_sent += length;
	conn->sending = false;
	conn->sent = 0;
}

/* Sends the end of the earlier messages again; 1: complete; 0: not yet; -1: lost. */
static int send_again(struct conn *conn, struct error *err)
{
	while (conn->again) {
		struct iovec part;
		long put;

		part.iov_base =
			(void *)(uintptr_t)resend_bytes(&conn->resend, conn->again, &part.iov_len);
		put = stream_write(&conn->stream, &part, 1, err);

		if (put <= 0)
			return (int)put;
		conn->again -= (size_t)put;
	}
	return 1;
}

/* Adds a header without a message to what is sent next. */
static void conn_add_header(struct conn *conn, enum frame kind, uint64_t tag)
{
	frame_put(&conn->header_out, kind, &(struct envelope){ .tag = tag });
	resend_return(&conn->resend, unconfirmed_bytes(conn), conn->resend.borrowed.last);
	resend_copy(&conn->resend, (struct iovec[2]){ { conn->header_out.data, FRAME_BYTES } },
		    FRAME_BYTES);
	conn->completed += FRAME_BYTES;
	conn->again += FRAME_BYTES;
}

/* True if the peer keeps many bytes in case that a relay loses them. */
static bool owes_confirmation(const struct conn *conn)
{
	return conn->resumable && conn->stream.relayed && !conn->end_sent &&
	       conn->received >= conn->acknowledged + CONFIRM_BYTES;
}

static void conn_confirm(struct conn *conn)
{
	if (conn->sending || !owes_confirmation(conn))
		return;
	conn->acknowledged = conn->received;
	conn_add_header(conn, FRAME_RECEIVED, conn->received);
}

int conn_write(struct conn *conn, struct error *err)
{
	struct net_request *request = NULL;
	size_t total = 0;
	int flushed;

	conn_confirm(conn);
	flushed = send_again(conn, err);
	if (flushed < 0)
		return -1;
	conn->blocked = flushed == 0;
	while (!conn->blocked && (request = mailbox_sending(conn->box, conn->peer, conn->number))) {
		bool whole;
		long put;

		if (!conn->sending)
			frame_put(&conn->header_out, FRAME_MESSAGE,
				  &(struct envelope){ conn->env->view, request->tag,
						      request->length });
		conn->sending = true;
		put = write_some(conn, request, &whole, err);
		if (whole)
			conn_complete(conn, request);
		else
			mailbox_sent(conn->box, conn->peer, conn->number, false);
		if (put < 0)
			return -1;
		if (conn->env->sent)
			*conn->env->sent += (uint64_t)put;
		total += (size_t)put;
		conn->blocked = put == 0 || total >= FAIR_BYTES || owes_confirmation(conn);
	}
	if (conn->sending && !request && !conn->blocked) {
		conn->final = true;
		return error_set(err, "send timed out in the middle of a message");
	}
	flushed = stream_flush(&conn->stream, err);
	if (flushed < 0)
		return -1;
	conn->blocked = conn->blocked || flushed == 0;
	if (!conn->sending && flushed)
		conn->overhead.header = conn->wire_before + stream_wire_sent(&conn->stream) -
					conn->payload_sent - conn->overhead.control;
	return total > 0;
}

static void end_message(struct conn *conn)
{
	mailbox_end(conn->box, &conn->arrival);
	conn->arriving = false;
	conn->finished++;
	conn->header_got = 0;
}

static int conn_begin_message(struct conn *conn, struct error *err)
{
	struct envelope envelope;
	int kind = frame_get(&envelope, conn->header_in, err);

	if (kind < 0)
		return -1;
	if (kind == FRAME_END) {
		conn->end_received = true;
		return error_set(err, "connection closed");
	}
	if (kind == FRAME_RECEIVED) {
		conn->confirmed = envelope.tag;
		conn->header_got = 0;
		return 0;
	}
	mailbox_begin(conn->box, &conn->arrival, conn->peer, &envelope);
	conn->arriving = true;
	conn->length = envelope.length;
	conn->got = 0;
	if (conn->length == 0)
		end_message(conn);
	return 0;
}

static size_t take_input(struct conn *conn, unsigned char *to, size_t wanted)
{
	size_t length = numbers_min(conn->in_end - conn->in_at, wanted);

	memcpy(to, conn->in + conn->in_at, length);
	conn->in_at += length;
	return length;
}

/* Parses the buffer into headers and messages. */
static int parse_input(struct conn *conn, struct error *err)
{
	while (conn->in_at < conn->in_end) {
		if (conn->arriving) {
			size_t room;
			unsigned char *bytes =
				mailbox_pin(conn->box, &conn->arrival, conn->got, &room);

			conn->got += take_input(conn, bytes,
						numbers_min(room, conn->length - conn->got));
			mailbox_unpin(conn->box, &conn->arrival);
			if (conn->got == conn->length)
				end_message(conn);
			continue;
		}
		conn->header_got += take_input(conn, conn->header_in + conn->header_got,
					       FRAME_BYTES - conn->header_got);
		if (conn->header_got == FRAME_BYTES && conn_begin_message(conn, err) < 0) {
			conn->final = true;
			return -1;
		}
	}
	return 0;
}

static long read_stream(struct conn *conn, unsigned char *bytes, size_t length, struct error *err)
{
	long got = stream_read(&conn->stream, bytes, length, err);

	conn->received += got > 0 ? (uint64_t)got : 0;
	conn->exhausted = got < 0;
	conn->final = conn->final || (got < 0 && stream_was_refused(&conn->stream));
	return got;
}

static long read_some(struct conn *conn, struct error *err)
{
	size_t wanted = INPUT_BYTES, room;
	unsigned char *bytes;
	long got;

	if (!conn->arriving || conn->length - conn->got < INPUT_BYTES) {
		got = read_stream(conn, conn->in, INPUT_BYTES, err);
		conn->in_at = 0;
		conn->in_end = got > 0 ? (size_t)got : 0;
		if (got > 0 && parse_input(conn, err) < 0)
			return -1;
	} else {
		bytes = mailbox_pin(conn->box, &conn->arrival, conn->got, &room);
		wanted = numbers_min(room, conn->length - conn->got);
		got = read_stream(conn, bytes, wanted, err);
		mailbox_unpin(conn->box, &conn->arrival);
		if (got > 0)
			conn->got += (uint64_t)got;
		if (conn->got == conn->length)
			end_message(conn);
	}
	conn->more = got == (long)wanted || (got > 0 && stream_holds_input(&conn->stream));
	return got;
}

int conn_read(struct conn *conn, struct error *err)
{
	uint64_t finished = conn->finished;
	size_t total = 0;
	long got;

	do {
		got = read_some(conn, err);
		total += got > 0 ? (size_t)got : 0;
	} while (got > 0 && conn->more && conn->finished == finished && total < FAIR_BYTES);
	conn->blocked = conn->blocked || owes_confirmation(conn);
	return got < 0 ? -1 : total > 0;
}

bool conn_has_input(const struct conn *conn)
{
	return conn->more || (conn->stream.in.memory && stream_holds_input(&conn->stream));
}

bool conn_wants_write(const struct conn *conn)
{
	return conn->blocked;
}

struct net_overhead conn_overhead(const struct conn *conn)
{
	return conn->overhead;
}

int conn_use_pipes(struct conn *conn, const struct pipe_end *in, const struct pipe_end *out,
		   struct error *err)
{
	return stream_use_pipes(&conn->stream, in, out, err);
}

struct pollfd conn_poll(const struct conn *conn)
{
	return stream_poll(&conn->stream, conn->blocked);
}

bool conn_before_sleep(struct conn *conn)
{
	return conn->more || (conn->stream.in.memory && conn_events(conn, 0));
}

short conn_events(struct conn *conn, short revents)
{
	return stream_events(&conn->stream, revents, conn->blocked);
}

/* The last header tells the peer that the end of the stream is the end of the connection. */
void conn_end(struct conn *conn)
{
	if (conn->resumable && !conn->end_sent) {
		conn_add_header(conn, FRAME_END, 0);
		conn->end_sent = true;
		conn_write(conn, IGNORE_ERROR); /* the next read fails as well */
	}
	if (conn->ended || conn->blocked)
		return;
	conn->wire_end = stream_wire_sent(&conn->stream);
	stream_end(&conn->stream);
	conn->ended = true;
}

bool conn_delivered(const struct conn *conn)
{
	return sock_unsent(conn->stream.fd) == 0;
}

bool conn_is_in_kernel(const struct conn *conn)
{
	return tls_is_in_kernel(conn->stream.tls);
}

void conn_keep(struct conn *conn, double stall_s)
{
	conn->stall_s = stall_s;
	conn->resumable = true;
	conn->resend.box = conn->box;
	conn->resend.view = conn->env->view;
}

/* The peer has received the last header, and closes. The end of a stream counts as a byte. */
static bool conn_is_over(const struct conn *conn)
{
	return conn->ended &&
	       sock_unsent(conn->stream.fd) <= stream_wire_sent(&conn->stream) - conn->wire_end + 1;
}

bool conn_suspend(struct conn *conn)
{
	if (!conn->resumable)
		return false;
	while (!conn->exhausted && conn_read(conn, IGNORE_ERROR) > 0)
		;
	if (conn->final || conn_is_over(conn))
		return false;
	conn->wire_before += stream_wire_sent(&conn->stream);
	conn->lacking = unconfirmed_bytes(conn);
	end_stream(conn);
	conn->suspended = true;
	return true;
}

bool conn_has_ended(const struct conn *conn)
{
	return conn->end_received || conn_is_over(conn);
}

bool conn_is_suspended(const struct conn *conn)
{
	return conn->suspended;
}

uint64_t conn_received(const struct conn *conn)
{
	return conn->received;
}

/* True if the connection is resumed again and again without delivering the bytes that are due. */
static bool conn_is_stuck(struct conn *conn, uint64_t received)
{
	if (received >= conn->completed + conn->sent)
		conn->stuck_since = 0;
	else if (received != conn->stuck_at || conn->stuck_since == 0)
		conn->stuck_since = clock_now();
	conn->stuck_at = received;
	return conn->stuck_since > 0 && clock_now() >= conn->stuck_since + conn->stall_s;
}

int conn_resume(struct conn *conn, const struct stream *stream, uint64_t received,
		struct error *err)
{
	uint64_t lacks = received < conn->completed ? conn->completed - received : 0;

	conn->stream = *stream;
	tcp_path_tune(stream->fd);
	conn_limit(conn, conn->window);
	conn->confirmed = received;
	conn->acknowledged = conn->received;
	conn->suspended = conn->exhausted = conn->ended = false;
	conn->more = conn->blocked = true;
	conn->overhead.control += stream_wire_sent(stream);
	if (lacks > resend_length(&conn->resend) || received > conn->completed + conn->sent)
		return error_set(err, "connection lost; cannot resume because the data to resend "
				      "is no longer buffered");
	if (conn_is_stuck(conn, received))
		return error_set(err,
				 "reconnected, but no data has arrived for %.0f s; check the "
				 "firewall and the MTU",
				 clock_now() - conn->stuck_since);
	conn->again = (size_t)lacks;
	conn->sent = lacks ? 0 : (size_t)(received - conn->completed);
	return 0;
}

bool conn_is_tuned(const struct conn *conn)
{
	return conn->tuned;
}

void conn_limit(struct conn *conn, size_t bytes)
{
	conn->window = bytes;
	if (bytes && conn->stream.fd >= 0)
		tcp_path_limit(conn->stream.fd, bytes);
}

void conn_trim(struct conn *conn)
{
	size_t unconfirmed;

	if (resend_length(&conn->resend) == 0 || conn->stream.fd < 0)
		return;
	unconfirmed = unconfirmed_bytes(conn);
	resend_return(&conn->resend, unconfirmed, NULL);
	resend_trim(&conn->resend, unconfirmed);
	resend_shrink(&conn->resend);
}

void conn_settle(struct conn *conn, const struct net_request *request)
{
	if (conn->resend.borrowed.first) /* else it was returned meanwhile */
		resend_return(&conn->resend, unconfirmed_bytes(conn), request);
}
