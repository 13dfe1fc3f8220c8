/* Arrays of a rank's own of which only the sum over the ranks counts. */
#ifndef DSTRAIN_LIB_CHECKPOINT_RESIDUALS_H
#define DSTRAIN_LIB_CHECKPOINT_RESIDUALS_H

/* Compression residuals, and the momentum of compressed gradients. */
#define CHECKPOINT_RESIDUALS "residual", "velocity"

#endif
