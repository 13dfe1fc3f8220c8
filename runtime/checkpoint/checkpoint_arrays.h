/* Named arrays of a checkpoint's files: what is saved, and where it is restored. */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_ARRAYS_H
#define DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_ARRAYS_H

#include <stddef.h>

struct checkpoint_parts;
struct model;
struct safetensor;

/* Zeroed is valid. Names are owned; the numbers are those of the parts. */
struct checkpoint_arrays {
	struct safetensor *entries;
	size_t count;
};

/* Splits a block of parameters into the model's tensors. */
void checkpoint_arrays_add(struct checkpoint_arrays *arrays, const char *prefix,
			   const struct model *model, const float *block);
void checkpoint_arrays_slots(struct checkpoint_arrays *arrays,
			     const struct checkpoint_parts *parts);
/* The state of this rank alone. */
void checkpoint_arrays_own(struct checkpoint_arrays *arrays, const struct checkpoint_parts *parts);
/* The part of it that other ranks can take over. */
void checkpoint_arrays_residuals(struct checkpoint_arrays *arrays,
				 const struct checkpoint_parts *parts);
void checkpoint_arrays_release(struct checkpoint_arrays *arrays);

#endif
