/*
 * Sizes that follow from the pipeline's schedule (runtime/train/stages.c), for a step of
 * `micro_batches` on a ring of `stages`.
 */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_STAGES_H
#define DSTRAIN_RUNTIME_JOB_JOB_STAGES_H

#include <stddef.h>

#include "lib/base/numbers.h"
#include "lib/base/slice.h"

/* A batch without samples has one empty micro-batch. */
static inline size_t stages_micro_batches(size_t samples, size_t micro_batch)
{
	return samples ? slice_pieces(samples, micro_batch) : 1;
}

/*
 * Returns the number of micro-batches whose activations a stage's blocks keep. Plain 1F1B keeps one
 * for each later stage. A second one hides the transfers, as long as a round trip between
 * neighbours takes no longer than a stage's passes for one micro-batch.
 */
static inline size_t stages_in_flight(size_t stage, size_t stages, size_t micro_batches)
{
	return numbers_min(stage == 0 ? 1 : 1 + 2 * (stages - stage), micro_batches);
}

/* Returns the fraction of a step for which equally fast stages are idle. */
static inline double stages_bubble(size_t stages, size_t micro_batches)
{
	return (double)(stages - 1) / (double)(micro_batches + stages - 1);
}

#endif
