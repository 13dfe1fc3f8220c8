/* Per-rank state arrays for which only the sum over all ranks matters, so that they can be
 * redistributed when the number of ranks changes. */
#ifndef DSTRAIN_LIB_CHECKPOINT_RESIDUALS_H
#define DSTRAIN_LIB_CHECKPOINT_RESIDUALS_H

/* Compression residuals, and the momentum of compressed gradients. */
#define CHECKPOINT_RESIDUALS "residual", "velocity"

#endif
