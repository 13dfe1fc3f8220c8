/* Sends a rank's part of a checkpoint to the orchestrator. A large checkpoint is copied and sent
 * while training continues. */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_SENDER_H
#define DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_SENDER_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>

#include "runtime/checkpoint/checkpoint_file.h"

struct outbox;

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
