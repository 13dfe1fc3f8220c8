/*
 * The stream between the orchestrator and a host's service `outputs`, in the blocks of block.h.
 * It has two exchanges, and the host answers each once it has received END:
 *   SETUP ENTRY... END      ->  ENTRY... END
 *   (WANT | ASIDE | file)... END  ->  file... END
 * A file is FILE DATA... FINISH. The host may answer with ERROR at any time.
 */
#ifndef DSTRAIN_LIB_PROTOCOL_OUTPUT_STREAM_H
#define DSTRAIN_LIB_PROTOCOL_OUTPUT_STREAM_H

#include "lib/base/wire.h"
#include "lib/protocol/block.h"
#include "lib/protocol/output_files.h"

enum output_message {
	/* texts: the directory and its subdirectory for ASIDE; u8: it is a work copy; u32: number
	   of the host; u8: the program runs; u64: time before which formats need no check; then the
	   patterns */
	OUTPUT_SETUP = 1,
	OUTPUT_ENTRY,  /* a listed output_file; after SETUP, one that has a copy */
	OUTPUT_WANT,   /* an output_file to send */
	OUTPUT_ASIDE,  /* an output_file to move out of the program's way */
	OUTPUT_FILE,   /* an output_file that follows */
	OUTPUT_DATA,   /* its next bytes */
	OUTPUT_FINISH, /* text: why the bytes are invalid; "": they are valid */
	OUTPUT_END,
	OUTPUT_ERROR /* text */
};

/* The caller sets the first block and zeroes the rest. */
struct output_stream {
	int in, out; /* borrowed */
	/* Called in each second of a wait; -1 ends it. NULL only with blocking descriptors. */
	int (*waits)(void *arg, double seconds, struct error *err);
	void *arg;

	struct block_reader reader;
	struct block_packer packer;
	struct buf unsent;
	struct buf received;
	struct wire payload; /* of the last message received */
};

/* Messages are buffered until END or ERROR. `payload` may be NULL. */
int output_send(struct output_stream *stream, enum output_message type, const struct buf *payload,
		struct error *err);
int output_send_entry(struct output_stream *stream, enum output_message type,
		      const struct output_file *file, struct error *err);
/* Sends a file, marked invalid unless it is that version throughout. */
int output_send_file(struct output_stream *stream, const char *root, const struct output_file *file,
		     struct error *err);
/* Returns the type of the next message. ERROR is returned as a failure. */
int output_receive(struct output_stream *stream, struct error *err);
/* After FILE, stores the bytes at `path`. Returns 1 if they are invalid, with the reason in `err`.
 * Leaves a file only on success. */
int output_receive_file(struct output_stream *stream, const struct output_file *file,
			const char *path, struct error *err);
void output_stream_release(struct output_stream *stream);

#endif
