/* Makes a rank's sketch of each step (lib/quality/sketch.h) from a sample of the parameters. All
 * functions accept NULL. */
#ifndef DSTRAIN_RUNTIME_TRAIN_SKETCHER_H
#define DSTRAIN_RUNTIME_TRAIN_SKETCHER_H

#include <stddef.h>

#include "lib/quality/sketch.h"

struct backend;
struct job;
struct sync;

struct sketcher;

/* Returns NULL if the steps are exact, or cannot be measured. Borrows `backend` and `sync`. */
struct sketcher *sketcher_new(const struct job *job, const struct backend *backend,
			      const struct sync *sync, int ranks);
void sketcher_free(struct sketcher *sketcher);

/* The sample is the last parameter, and those before it at this distance. */
size_t sketcher_spacing(size_t parameters);

/* The calls of a step, in order. */
void sketcher_begin(struct sketcher *sketcher, size_t step);
void sketcher_computed(struct sketcher *sketcher, size_t offset, size_t count); /* gradients */
void sketcher_exchanged(struct sketcher *sketcher);
void sketcher_updated(struct sketcher *sketcher); /* the host has the weights, if sync needs them */
struct sketch sketcher_end(struct sketcher *sketcher);

#endif
