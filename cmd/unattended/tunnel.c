/* Carries the three standard streams of a process over a TLS connection. The file index of a block
 * is the number of its stream, and an empty block ends the stream. */
#include "cmd/unattended/tunnel.h"

#include <errno.h>
#include <math.h>
#include <poll.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/system/file.h"
#include "runtime/agent/cache_link.h"
#include "runtime/transport/tls.h"

struct transfer {
	const struct tunnel *tunnel;
	struct buf out; /* constant until all of it is sent */
	size_t sent;
	size_t delivered; /* bytes of the first received block */
	int full;	  /* descriptor that cannot take the rest of that block; -1: none */
};

static bool is_source(const struct tunnel *tunnel, size_t stream)
{
	return tunnel->has_process == (stream != STDIN_FILENO);
}

/* Writes the received blocks to their streams. Returns 1 at a message. */
static int deliver(struct transfer *transfer, struct error *err)
{
	struct block_reader *reader = &transfer->tunnel->link->reader;
	struct block block;
	int found;

	transfer->full = -1;
	while ((found = block_peek(reader, &block, err)) > 0 && block.file != BLOCK_MESSAGE) {
		size_t left = block.stored - transfer->delivered;
		ssize_t wrote;
		int *fd;

		if (block.file >= TUNNEL_STREAMS || is_source(transfer->tunnel, block.file))
			return error_set(err,
					 "received data for an invalid stream (protocol error)");
		fd = transfer->tunnel->fds[block.file];
		wrote = write(*fd, (const char *)block.payload + transfer->delivered, left);
		if (left && wrote < 0 && errno == EAGAIN) {
			transfer->full = *fd;
			return 0;
		}
		if (wrote <= 0)
			file_close(fd);
		transfer->delivered += wrote > 0 ? (size_t)wrote : left;
		if (transfer->delivered < block.stored)
			continue;
		transfer->delivered = 0;
		block_drop(reader, &block);
	}
	return found;
}

static void read_source(struct transfer *transfer, uint32_t stream)
{
	struct block_packer never = { .debt_s = INFINITY };
	int *fd = transfer->tunnel->fds[stream];
	char bytes[BLOCK_BYTES];
	ssize_t got = read(*fd, bytes, sizeof(bytes));

	if (got < 0 && errno == EAGAIN)
		return;
	if (got <= 0)
		file_close(fd);
	block_put(&transfer->out, &never,
		  &(struct block){
			  .file = stream, .payload = bytes, .length = got > 0 ? (size_t)got : 0 });
}

/* Returns 1 if everything is sent, and 0 if the socket is full. */
static int send_out(struct transfer *transfer, struct error *err)
{
	struct tls *tls = transfer->tunnel->link->tls;
	struct buf *out = &transfer->out;

	while (transfer->sent < out->length) {
		long put = tls_write(tls, out->data + transfer->sent, out->length - transfer->sent,
				     err);

		if (put <= 0)
			return (int)put;
		transfer->sent += (size_t)put;
	}
	out->length = transfer->sent = 0;
	return tls_flush(tls, err);
}

/* Waits until something can move, and reads the sources if `is_sent`. */
static int await_streams(struct transfer *transfer, bool is_sent, bool is_busy, struct error *err)
{
	const struct tunnel *tunnel = transfer->tunnel;
	short events = (short)((transfer->full < 0 ? POLLIN : 0) | (is_sent ? 0 : POLLOUT));
	struct pollfd polls[] = { [TUNNEL_STREAMS] = { .fd = tunnel->stop, .events = POLLIN },
				  { .fd = transfer->full, .events = POLLOUT },
				  { .fd = events ? tunnel->link->fd : -1, .events = events } };

	for (size_t i = 0; i < TUNNEL_STREAMS; i++)
		polls[i] = (struct pollfd){ .fd = is_sent && is_source(tunnel, i) ? *tunnel->fds[i]
										  : -1,
					    .events = POLLIN };
	poll(polls, TUNNEL_STREAMS + 3, is_busy ? 0 : -1);
	for (uint32_t i = 0; i < TUNNEL_STREAMS; i++)
		if (polls[i].revents)
			read_source(transfer, i);
	return polls[TUNNEL_STREAMS].revents ? error_set(err, "interrupted") : 0;
}

/* Returns 1 at the end. A failed write is not final, as the peer's last blocks may be unread. */
static int tunnel_move(struct transfer *transfer, struct error *err)
{
	const struct tunnel *tunnel = transfer->tunnel;
	struct buf *in = &tunnel->link->reader.in;
	int status = deliver(transfer, err), sent = status ? 0 : send_out(transfer, err);
	long got = 0;

	if (status)
		return status;
	if (sent > 0 && tunnel->has_process && *tunnel->fds[STDOUT_FILENO] < 0 &&
	    *tunnel->fds[STDERR_FILENO] < 0)
		return 1;
	if (transfer->full < 0)
		got = tls_read(tunnel->link->tls, buf_reserve(in, BLOCK_BYTES), BLOCK_BYTES, err);
	if (got < 0)
		return -1;
	in->length += (size_t)got;
	return await_streams(transfer, sent > 0, got > 0, err);
}

int tunnel_run(const struct tunnel *tunnel, struct error *err)
{
	struct transfer transfer = { .tunnel = tunnel };
	int status;

	while ((status = tunnel_move(&transfer, err)) == 0)
		;
	buf_release(&transfer.out);
	return status < 0 ? -1 : 0;
}
