/* The stream format of uploads. */
#define _GNU_SOURCE /* memmem */
#include "lib/protocol/block.h"

#include <errno.h>
#include <math.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/stream/gzip.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"

enum { HEADER_BYTES = 24, MESSAGE_BYTES = 64 << 20, SAMPLE_BYTES = 4096 };

static const char magic[4] = { '\x89', 'd', 's', 'b' };

/* Buffers absorb the first megabytes without any waiting, so compression starts on credit. */
static const double credit_s = 0.25;
/* Compression may take this many times as long as the sender waits for the link. */
static const double wait_factor = 4;

static void put_block(struct buf *out, const struct block *block, const void *payload,
		      size_t stored)
{
	buf_add(out, magic, sizeof(magic));
	wire_put_u32(out, block->file);
	wire_put_u64(out, block->offset);
	wire_put_u32(out, (uint32_t)block->length);
	wire_put_u32(out, (uint32_t)stored);
	buf_add(out, payload, stored);
}

/* True if compression saves at least 5 %. */
static bool shrinks(struct buf *packed, const void *bytes, size_t length)
{
	packed->length = 0;
	gzip_deflate(packed, bytes, length);
	return packed->length < length - length / 20;
}

void block_put(struct buf *out, struct block_packer *packer, const struct block *block)
{
	SCOPED_BUF struct buf packed = { 0 };
	double began = clock_now();

	if (packer->debt_s < credit_s &&
	    shrinks(&packed, block->payload, numbers_min(block->length, SAMPLE_BYTES)) &&
	    shrinks(&packed, block->payload, block->length))
		put_block(out, block, packed.data, packed.length);
	else
		put_block(out, block, block->payload, block->length);
	if (packed.length)
		packer->debt_s += clock_now() - began;
}

void block_packer_waited(struct block_packer *packer, double seconds)
{
	packer->debt_s = fmax(0, packer->debt_s - wait_factor * seconds);
}

void block_put_message(struct buf *out, struct json *message)
{
	SCOPED_BUF struct buf text = { .secret = true };

	json_print(message, 0, &text);
	put_block(out, &(struct block){ .file = BLOCK_MESSAGE, .length = text.length }, text.data,
		  text.length);
	json_free(message);
}

int block_fill(struct block_reader *reader, int fd)
{
	ssize_t got = file_read_more(&reader->in, fd, BLOCK_BYTES);

	return got > 0 || (got < 0 && errno == EAGAIN) ? 0 : -1;
}

static void skip_banner(struct block_reader *reader)
{
	struct buf *in = &reader->in;
	const char *first = memmem(in->data, in->length, magic, sizeof(magic));

	reader->begun = first;
	buf_consume(in, first ? (size_t)(first - in->data) : in->length - sizeof(magic));
}

int block_peek(struct block_reader *reader, struct block *block, struct error *err)
{
	const struct buf *in = &reader->in;
	struct wire wire;

	if (!reader->begun && in->length >= HEADER_BYTES)
		skip_banner(reader);
	if (in->length < HEADER_BYTES)
		return 0;
	wire = wire_reader(in->data + sizeof(magic), HEADER_BYTES - sizeof(magic));
	block->file = wire_get_u32(&wire);
	block->offset = wire_get_u64(&wire);
	block->length = wire_get_u32(&wire);
	block->stored = wire_get_u32(&wire);
	block->payload = in->data + HEADER_BYTES;
	if (memcmp(in->data, magic, sizeof(magic)) != 0 || block->stored > block->length ||
	    block->length > (block->file == BLOCK_MESSAGE ? MESSAGE_BYTES : BLOCK_BYTES))
		return error_set(err, "received an invalid block header (protocol error)");
	return in->length >= HEADER_BYTES + block->stored;
}

void block_drop(struct block_reader *reader, const struct block *block)
{
	buf_consume(&reader->in, HEADER_BYTES + block->stored);
}

void block_reader_release(struct block_reader *reader)
{
	buf_release(&reader->in);
	reader->begun = false;
}

int block_unpack(void *out, const struct block *block, struct error *err)
{
	if (block->stored == block->length)
		memcpy(out, block->payload, block->length);
	else if (gzip_inflate(out, block->length, block->payload, block->stored) < 0)
		return error_set(err, "received a corrupt data block during a file transfer");
	return 0;
}

struct json *block_take_message(struct block_reader *reader, const struct block *block,
				struct error *err)
{
	struct json *message = NULL;

	if (block->file == BLOCK_MESSAGE)
		message = json_parse(block->payload, block->stored, err);
	else
		error_set(err, "expected a message, but received a data block (protocol error)");
	block_drop(reader, block);
	return message;
}
