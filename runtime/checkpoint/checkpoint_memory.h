/*
 * The weights and the optimizer state of a rank in memory that outlives its program: a worker
 * executes itself anew between two views of a run, and its ranks go on from there. As a checkpoint,
 * it holds files.
 */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_MEMORY_H
#define DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_MEMORY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/protocol/view.h"

struct buf;
struct checkpoint_parts;
struct control_chunk;
struct error;

/* Zeroed is valid and empty. */
struct checkpoint_memory {
	int fd; /* 0: there is none */
	struct view_kept about;
};

/* Sets memory->fd; the other members come from the caller. Uses an unnamed file in the cache
 * directory if there is too little memory. */
int checkpoint_memory_write(struct checkpoint_memory *memory, const struct checkpoint_parts *parts,
			    const float *weight, struct error *err);
/* Hands all files to `take`, each as one piece. */
int checkpoint_memory_read(const struct checkpoint_memory *memory,
			   void (*take)(void *arg, const struct control_chunk *file), void *arg,
			   struct error *err);
void checkpoint_memory_release(struct checkpoint_memory *memory);

/* Puts them in the order in which the next program finds them: by rank, empty ones last. */
void checkpoint_memory_sort(struct checkpoint_memory *memories, size_t count);
/* Finds the memories that this program has inherited, by rank; returns their number. */
size_t checkpoint_memory_inherit(struct checkpoint_memory **out);
/* Leaves them, and no other descriptors above stderr, to the program that replaces this one. */
void checkpoint_memory_bequeath(const struct checkpoint_memory *memories, size_t count);

#endif
