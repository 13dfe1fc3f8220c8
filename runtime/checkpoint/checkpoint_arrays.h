/* Lists the named arrays that a checkpoint saves and restores. */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_ARRAYS_H
#define DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_ARRAYS_H

#include <stddef.h>

#include "lib/checkpoint/selection.h"

struct checkpoint_parts;
struct model;
struct safetensor;

/* A zeroed struct is valid. Owns the names and borrows the data. */
struct checkpoint_arrays {
	struct safetensor *entries;
	size_t count;
	struct selection selection; /* the place of each entry; empty: entries are whole arrays */
};

void checkpoint_arrays_flat(struct checkpoint_arrays *arrays, const char *prefix, const char *name,
			    const float *x, size_t count);
/* Splits a block of parameters into the model's tensors. If it is NULL, they have no data. */
void checkpoint_arrays_add(struct checkpoint_arrays *arrays, const char *prefix,
			   const struct model *model, const float *block);
void checkpoint_arrays_slots(struct checkpoint_arrays *arrays,
			     const struct checkpoint_parts *parts);
/* Adds the private tensors (sync.only) and their optimizer state, if there are any. */
void checkpoint_arrays_private(struct checkpoint_arrays *arrays,
			       const struct checkpoint_parts *parts);
/* Adds the arrays of the strategy and the compressor, and the shares of the batch. */
void checkpoint_arrays_flats(struct checkpoint_arrays *arrays,
			     const struct checkpoint_parts *parts);
/* Adds the state that differs between ranks. */
void checkpoint_arrays_own(struct checkpoint_arrays *arrays, const struct checkpoint_parts *parts);
/* Adds only the residuals, which other ranks can take over. */
void checkpoint_arrays_residuals(struct checkpoint_arrays *arrays,
				 const struct checkpoint_parts *parts);
void checkpoint_arrays_release(struct checkpoint_arrays *arrays);

#endif
