/* Lists the named arrays that a checkpoint saves and restores. */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_ARRAYS_H
#define DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_ARRAYS_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/checkpoint/selection.h"

struct backend;
struct checkpoint_parts;
struct error;
struct model;
struct safetensor;

/* A zeroed struct is valid. Owns the names and borrows the data. */
struct checkpoint_arrays {
	struct safetensor *entries;
	size_t count;
	struct selection selection; /* the place of each entry; empty: entries are whole arrays */
};

/* The result of backend_ops.list_local, which has a checkpoint file of its own. */
struct checkpoint_local {
	const char *file; /* its name; borrowed. NULL: the backend has no local state */
	size_t slot;	  /* local rank */
	struct checkpoint_arrays arrays;
};

void checkpoint_arrays_flat(struct checkpoint_arrays *arrays, const char *prefix, const char *name,
			    const float *x, size_t count);
/* Splits a block of parameters into the model's tensors. If it is NULL, they have no data. */
void checkpoint_arrays_add(struct checkpoint_arrays *arrays, const char *prefix,
			   const struct model *model, const float *block);
/* Adds the backend's optimizer state, for the tensors of `model`. */
void checkpoint_arrays_slots(struct checkpoint_arrays *arrays, const struct backend *backend,
			     const struct model *model);
/* Calls backend_ops.list_local, if there is one. The caller releases the arrays. */
struct checkpoint_local checkpoint_arrays_local(struct backend *backend, bool restoring);
/* Adds the arrays of the strategy that survive a change of ranks. */
void checkpoint_arrays_shared(struct checkpoint_arrays *arrays,
			      const struct checkpoint_parts *parts);
/* Adds the arrays of the strategy and the compressor, and the shares of the batch. */
void checkpoint_arrays_flats(struct checkpoint_arrays *arrays,
			     const struct checkpoint_parts *parts);
/* Adds the state that differs between ranks. */
void checkpoint_arrays_own(struct checkpoint_arrays *arrays, const struct checkpoint_parts *parts);
/* Adds only the residuals, which other ranks can take over. */
void checkpoint_arrays_residuals(struct checkpoint_arrays *arrays,
				 const struct checkpoint_parts *parts);
/* Finds the arrays of `wanted`. With `all`, each is required. Otherwise missing ones are skipped,
 * and so are those of another layout. */
int checkpoint_arrays_place(const struct checkpoint_arrays *wanted, bool all,
			    const struct safetensors *read, float **to, struct error *err);
/* An array may be listed in several forms, of which the file needs one. */
bool checkpoint_arrays_found(const struct checkpoint_arrays *wanted, const char *name,
			     const struct safetensors *read);
void checkpoint_arrays_release(struct checkpoint_arrays *arrays);

#endif
