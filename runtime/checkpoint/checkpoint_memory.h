/*
 * An in-memory checkpoint that survives exec. A worker re-executes itself between two views of a
 * run, and its ranks resume from this state. It holds files, like a checkpoint on disk.
 */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_MEMORY_H
#define DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_MEMORY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/protocol/view.h"

struct checkpoint_parts;
struct control_chunk;
struct error;

/* A zeroed struct is valid and empty. */
struct checkpoint_memory {
	int fd; /* 0: empty */
	struct view_kept about;
};

/* Sets memory->fd; the caller sets the other members. Falls back to an unnamed file in the cache
 * directory if memory is short. */
int checkpoint_memory_write(struct checkpoint_memory *memory, const struct checkpoint_parts *parts,
			    const float *weight, struct error *err);
/* Calls `take` once per file, with the whole file as one chunk. */
int checkpoint_memory_read(const struct checkpoint_memory *memory,
			   void (*take)(void *arg, const struct control_chunk *file), void *arg,
			   struct error *err);
void checkpoint_memory_release(struct checkpoint_memory *memory);

/* Sorts by rank, with empty entries last. The next program inherits them in this order. */
void checkpoint_memory_sort(struct checkpoint_memory *memories, size_t count);
/* Lists the checkpoints inherited across exec, sorted by rank, and returns their number. */
size_t checkpoint_memory_inherit(struct checkpoint_memory **out);
/* Passes the checkpoints, and no other descriptors above stderr, to the next exec. */
void checkpoint_memory_bequeath(const struct checkpoint_memory *memories, size_t count);

#endif
