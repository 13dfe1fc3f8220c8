/*
 * The stream between the orchestrator and a host's service `outputs`, in the blocks of block.h.
 * A request is ENTRY... and a verb, and its reply is ENTRY... END. The bytes of a file are DATA...
 * FINISH. The host may send BUSY or ERROR at any time.
 */
#ifndef DSTRAIN_LIB_PROTOCOL_OUTPUT_STREAM_H
#define DSTRAIN_LIB_PROTOCOL_OUTPUT_STREAM_H

#include "lib/base/wire.h"
#include "lib/protocol/block.h"
#include "lib/protocol/output_files.h"

enum output_message {
	/* texts: the directory, its subdirectory for ASIDE, and the store; u8: it is a work copy;
	   u32: number of the host; then the patterns. It has no reply. */
	OUTPUT_SETUP = 1,
	OUTPUT_ENTRY, /* an output_file */
	OUTPUT_WANT,  /* verb: send these objects from the offset `modified_ns`, before the reply */
	OUTPUT_ASIDE, /* verb: move these out of the program's way, or remove those that are GONE */
	OUTPUT_FILE,  /* an output_file that follows, in a mirror */
	OUTPUT_DATA,  /* its next bytes */
	OUTPUT_FINISH, /* text: why the bytes are invalid; "": they are valid */
	OUTPUT_END,
	OUTPUT_ERROR, /* text; u8: a disk is full */
	OUTPUT_BUSY,
	/* Further verbs. */
	OUTPUT_COPIES, /* these are outputs even if they equal an upload */
	/* Lists the changes since the last LIST. u8: the program runs; u64: time before which
	   formats need no check; u64: bytes of models to add from elsewhere. END has a u8: the
	   directory is the one that dstrain created. */
	OUTPUT_LIST,
	OUTPUT_FREEZE, /* add these to the store, and list them with their digests */
	OUTPUT_THAW,   /* create these from the store */
	OUTPUT_OFFER,  /* write OUTPUT_OFFERED_LIST */
	OUTPUT_STOCK,  /* drop these objects from the store, and list the others */
	OUTPUT_KEEP,   /* mark the store as collected */
	OUTPUT_REMOVE  /* remove the store */
};

/* The caller sets the first block and zeroes the rest. */
struct output_stream {
	int in, out; /* borrowed */
	/* Called in each second of a wait; -1 ends it. NULL only with blocking descriptors. */
	int (*waits)(void *arg, double seconds, struct error *err);
	void *arg;

	struct block_reader reader;
	struct block_packer packer;
	uint64_t bytes; /* of files received */
	struct buf unsent;
	struct buf received;
	struct wire payload; /* of the last message received */
};

/* Messages are buffered until END or a later type. `payload` may be NULL. */
int output_send(struct output_stream *stream, enum output_message type, const struct buf *payload,
		struct error *err);
/* Sends the files as entries, and then `type`. */
int output_send_list(struct output_stream *stream, const struct output_files *files,
		     enum output_message type, const struct buf *payload, struct error *err);
/* Appends entries to `files`, and returns the type of the message that follows them. */
int output_receive_list(struct output_stream *stream, struct output_files *files,
			struct error *err);
/* Sends a range of a file, marked invalid if it cannot be read. */
int output_send_bytes(struct output_stream *stream, int fd, uint64_t offset, uint64_t end,
		      struct error *err);
/* Writes such a range to `fd`, and adds it to `sum` unless that is NULL. Returns 1 if it is
 * invalid, with the reason in `err`. */
int output_receive_bytes(struct output_stream *stream, int fd, struct digest *sum,
			 struct error *err);
/* Returns the type of the next message. ERROR is returned as a failure. */
int output_receive(struct output_stream *stream, struct error *err);
void output_stream_release(struct output_stream *stream);

#endif
