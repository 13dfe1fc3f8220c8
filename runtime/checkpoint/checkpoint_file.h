/* A file of a checkpoint, or a rank's piece of it, before it is sent. */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_FILE_H
#define DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_FILE_H

#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/checkpoint/state_spool.h"
#include "runtime/checkpoint/checkpoint_arrays.h"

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

#endif
