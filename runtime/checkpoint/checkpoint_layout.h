/*
 * Maps the state of a rank that holds only part of a replica (struct backend_layout) to the files
 * that a rank with the whole replica would write.
 *
 * An array of a strategy or compressor is stored in one of three ways. With a multiple of one
 * value per parameter, it is placed by tensor. If it is equal on all ranks of the replica, as
 * counters are, it is stored once. Otherwise each rank stores it as NAME@PART, where PART
 * identifies the rank's part of the model, and only the same layout can restore it. With lossy
 * compression, the members of a split have different values even for the tensors that they all
 * hold, so each but the first also stores the arrays of the first kind, and its optimizer
 * state, as NAME@PART.
 */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_LAYOUT_H
#define DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_LAYOUT_H

#include <stdbool.h>

struct checkpoint_arrays;
struct checkpoint_parts;
struct checkpoint_sender;
struct error;
struct safetensors;

bool checkpoint_is_divided(const struct checkpoint_parts *parts);
/* Collective over all ranks. Adds this rank's ranges of all files; the model's are from `mean`. */
int checkpoint_layout_save(const struct checkpoint_parts *parts, const float *mean,
			   struct checkpoint_sender *sender, struct error *err);

/* List the rank's ranges of each file, to restore. */
void checkpoint_layout_model(struct checkpoint_arrays *out, const struct checkpoint_parts *parts);
void checkpoint_layout_slots(struct checkpoint_arrays *out, const struct checkpoint_parts *parts);
/* These list an array once for each way in which it may be stored; later ones take precedence. */
void checkpoint_layout_shared(struct checkpoint_arrays *out, const struct checkpoint_parts *parts);
void checkpoint_layout_own(struct checkpoint_arrays *out, const struct checkpoint_parts *parts);
/* Returns true if a replica's file has the array `name`, but only for another layout. */
bool checkpoint_layout_differs(const struct checkpoint_parts *parts, const struct safetensors *file,
			       const char *name);

#endif
