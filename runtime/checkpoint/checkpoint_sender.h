/* Sends a rank's part of a checkpoint to the orchestrator. A large one is copied, and sent while
 * training goes on. */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_SENDER_H
#define DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_SENDER_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "runtime/checkpoint/checkpoint_arrays.h"
#include "runtime/checkpoint/checkpoint_pieces.h"

struct outbox;

struct checkpoint_file {
	char *name;	 /* owned */
	struct buf head; /* the header of the arrays; or all, in a form without arrays */
	struct checkpoint_arrays arrays;
	/* Set by checkpoint_sender_add: the size of the whole file, and the place in it of what is
	 * here. */
	size_t size, offset;
};

/* Initialise outbox, rank and pieces. */
struct checkpoint_sender {
	struct outbox *outbox; /* borrowed */
	unsigned rank;
	struct checkpoint_pieces pieces;

	size_t step;
	struct checkpoint_file *files;
	size_t count;
	double deadline; /* until then, few bytes are queued */
	size_t sent;	 /* bytes */
	double filled;	 /* time at which the buffers on the way were full */
	float *copy;	 /* of all arrays; NULL: they are sent from where they are */
	pthread_t thread;
	bool threaded; /* the thread is sending */
};

/* Begins the checkpoint of a step, once the previous one has left memory. */
void checkpoint_sender_begin(struct checkpoint_sender *sender, size_t step);
/* Takes ownership of what is in *file, which is whole. */
void checkpoint_sender_add(struct checkpoint_sender *sender, const struct checkpoint_file *file);
/* Sends all files. `continues`: their arrays change afterwards, so that a copy saves time. */
void checkpoint_sender_send(struct checkpoint_sender *sender, bool continues);
/* Blocks until all is sent. */
void checkpoint_sender_end(struct checkpoint_sender *sender);

#endif
