/* Sends a rank's part of a checkpoint to the orchestrator. A large checkpoint is copied and sent
 * while training continues. */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_SENDER_H
#define DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_SENDER_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/checkpoint/state_spool.h"
#include "runtime/checkpoint/checkpoint_arrays.h"

struct outbox;

/* A file consists of its head, its arrays and its spool, each of which may be empty. */
struct checkpoint_file {
	char *name;	 /* owned */
	struct buf head; /* the arrays' header */
	struct checkpoint_arrays arrays;
	struct state_spool spool;
	/* The size of the whole file, which checkpoint_sender_add sets if it is 0. The arrays'
	 * selection, if any, counts floats from the start of the file. */
	size_t size;
};

size_t checkpoint_file_bytes(const struct checkpoint_file *file); /* of this piece */
void checkpoint_file_release(struct checkpoint_file *file);

/* The caller sets outbox, rank, neighbours, store and spools. */
struct checkpoint_sender {
	struct outbox *outbox; /* borrowed */
	unsigned rank;
	size_t neighbours; /* other ranks on this host */
	const char *store; /* as in struct checkpoint_parts; it takes only whole files of arrays */
	bool spools;	   /* arrays are copied to disk rather than to memory */

	size_t step;
	struct checkpoint_file *files;
	size_t count;
	float *copy; /* copy of all arrays in memory; may be NULL */
	pthread_t thread;
	bool threaded; /* the thread is sending */
};

/* Waits until the previous checkpoint is sent, then starts the checkpoint for `step`. */
void checkpoint_sender_begin(struct checkpoint_sender *sender, size_t step);
/* Takes ownership of the contents of *file. */
void checkpoint_sender_add(struct checkpoint_sender *sender, const struct checkpoint_file *file);
/* Sends all files. If `continues`, the arrays are about to change, so large ones are copied and
 * sent in the background if there is room. Otherwise blocks until little is left to send. */
void checkpoint_sender_send(struct checkpoint_sender *sender, bool continues);
/* Blocks until everything is sent. */
void checkpoint_sender_end(struct checkpoint_sender *sender);

#endif
