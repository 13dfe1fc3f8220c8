/*
 * The stream format of uploads, over SSH and between hosts: blocks of files, and JSON messages. A
 * block is magic u32, file u32, offset u64, length u32, stored length u32, payload; all
 * little-endian. The payload is a zlib stream if the two lengths differ. Text before the first
 * block, such as a login banner, is skipped.
 */
#ifndef DSTRAIN_LIB_PROTOCOL_BLOCK_H
#define DSTRAIN_LIB_PROTOCOL_BLOCK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"

struct error;
struct json;

enum {
	BLOCK_BYTES = 64 << 10,
	BLOCK_CHANNELS = 8, /* maximum number of SSH channels that carry one upload */
};

#define BLOCK_MESSAGE UINT32_MAX /* file index that marks a JSON message */
#define BLOCK_STALL_S 30.0	 /* a transfer fails if no block arrives for this long */

struct block {
	uint32_t file;
	uint64_t offset;
	size_t length, stored;
	const void *payload; /* points into the reader until block_drop */
};

/* Compresses blocks as long as the link, not the CPU, limits the transfer. Zeroed is valid. */
struct block_packer {
	double debt_s; /* time spent compressing that waiting for the link has not yet justified */
};

/* Appends a block of at most BLOCK_BYTES, given with an uncompressed payload. */
void block_put(struct buf *out, struct block_packer *packer, const struct block *block);
/* Reports the time that writing a block took. */
void block_packer_waited(struct block_packer *packer, double seconds);
void block_put_message(struct buf *out, struct json *message); /* frees the message */

/* Splits a stream into blocks. Zeroed is valid. */
struct block_reader {
	struct buf in;
	bool begun; /* the first block was seen */
};

/* Reads from a descriptor that is ready or non-blocking; -1 at the end of the stream. */
int block_fill(struct block_reader *reader, int fd);
/* Returns 1 with the first block, 0 if it is incomplete, -1 for an invalid stream. */
int block_peek(struct block_reader *reader, struct block *block, struct error *err);
void block_drop(struct block_reader *reader, const struct block *block); /* the peeked block */
void block_reader_release(struct block_reader *reader);

/* Writes the block->length bytes of a file's block to `out`. */
int block_unpack(void *out, const struct block *block, struct error *err);
/* Parses and drops the peeked block, which must be a message. NULL on error; caller frees. */
struct json *block_take_message(struct block_reader *reader, const struct block *block,
				struct error *err);

#endif
