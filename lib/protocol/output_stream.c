/* The stream between the orchestrator and a host's service `outputs`. */
#include "lib/protocol/output_stream.h"

#include <errno.h>
#include <poll.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"

enum { WAIT_MS = 1000 };

static int await(struct output_stream *stream, int fd, short events, struct error *err)
{
	double began = clock_now();

	do {
		if (stream->waits && stream->waits(stream->arg, clock_now() - began, err) < 0)
			return -1;
	} while (poll(&(struct pollfd){ .fd = fd, .events = events }, 1, WAIT_MS) <= 0);
	return 0;
}

static int flush(struct output_stream *stream, struct error *err)
{
	double began = clock_now();

	while (stream->unsent.length) {
		ssize_t written;

		if (await(stream, stream->out, POLLOUT, err) < 0)
			return -1;
		written = write(stream->out, stream->unsent.data, stream->unsent.length);
		if (written < 0 && errno != EAGAIN && errno != EINTR)
			return error_set(err, "the connection was closed");
		if (written > 0)
			buf_consume(&stream->unsent, (size_t)written);
	}
	block_packer_waited(&stream->packer, clock_now() - began);
	return 0;
}

int output_send(struct output_stream *stream, enum output_message type, const struct buf *payload,
		struct error *err)
{
	struct block block = { .file = type,
			       .payload = payload ? buf_text(payload) : "",
			       .length = payload ? payload->length : 0 };

	block_put(&stream->unsent, &stream->packer, &block);
	return type >= OUTPUT_END || stream->unsent.length >= BLOCK_BYTES ? flush(stream, err) : 0;
}

int output_send_list(struct output_stream *stream, const struct output_files *files,
		     enum output_message type, const struct buf *payload, struct error *err)
{
	for (size_t i = 0; i < files->count; i++) {
		SCOPED_BUF struct buf entry = { 0 };

		output_file_put_frozen(&entry, &files->entries[i]);
		if (output_send(stream, OUTPUT_ENTRY, &entry, err) < 0)
			return -1;
	}
	return output_send(stream, type, payload, err) < 0 ? -1 : flush(stream, err);
}

int output_receive_list(struct output_stream *stream, struct output_files *files, struct error *err)
{
	int type;

	while ((type = output_receive(stream, err)) == OUTPUT_ENTRY || type == OUTPUT_BUSY)
		if (type == OUTPUT_ENTRY)
			output_files_get(files, &stream->payload);
	return type;
}

int output_send_bytes(struct output_stream *stream, int fd, uint64_t offset, uint64_t end,
		      struct error *err)
{
	SCOPED_BUF struct buf piece = { 0 }, problem = { 0 };
	char *bytes = buf_reserve(&piece, BLOCK_BYTES);

	for (ssize_t got; offset < end; offset += piece.length) {
		got = pread(fd, bytes, numbers_min(end - offset, BLOCK_BYTES), (off_t)offset);
		if (got <= 0)
			break;
		piece.length = (size_t)got;
		if (output_send(stream, OUTPUT_DATA, &piece, err) < 0)
			return -1;
	}
	wire_put_text(&problem, offset < end ? "cannot read the file" : "");
	return output_send(stream, OUTPUT_FINISH, &problem, err);
}

/* Sets `err` to the text in the last message, and returns true unless it is empty. */
static bool take_problem(struct output_stream *stream, struct error *err)
{
	SCOPED_FREE char *text = wire_get_text(&stream->payload);

	utf8_mask_controls(text);
	error_set(err, "%s", text);
	return err->text[0] != '\0';
}

int output_receive(struct output_stream *stream, struct error *err)
{
	struct block block;
	int found;

	while ((found = block_peek(&stream->reader, &block, err)) == 0) {
		if (await(stream, stream->in, POLLIN, err) < 0)
			return -1;
		if (block_fill(&stream->reader, stream->in) < 0)
			return error_set(err, "the connection was closed");
	}
	if (found < 0 ||
	    block_unpack(buf_reserve(&stream->received, block.length), &block, err) < 0)
		return -1;
	block_drop(&stream->reader, &block);
	stream->payload = wire_reader(stream->received.data, block.length);
	if (block.file != OUTPUT_ERROR && block.file <= OUTPUT_REMOVE)
		return (int)block.file;
	take_problem(stream, err);
	err->kind = wire_get_u8(&stream->payload) ? ERROR_WRITE : ERROR_OWN;
	return -1;
}

int output_receive_bytes(struct output_stream *stream, int fd, struct digest *sum,
			 struct error *err)
{
	int type;

	while ((type = output_receive(stream, err)) == OUTPUT_DATA) {
		if (file_write_all(fd, stream->payload.next, stream->payload.left) < 0)
			return output_write_error(NULL, err);
		if (sum)
			digest_add(sum, stream->payload.next, stream->payload.left);
		stream->bytes += stream->payload.left;
	}
	if (type == OUTPUT_FINISH)
		return take_problem(stream, err);
	return type < 0 ? -1 : error_set(err, "unexpected message within a file (protocol error)");
}

void output_stream_release(struct output_stream *stream)
{
	block_reader_release(&stream->reader);
	buf_release(&stream->unsent);
	buf_release(&stream->received);
}
