/* Names of files and arrays in a checkpoint, as documented in dstrain-rundir(5). */
#ifndef DSTRAIN_LIB_CHECKPOINT_NAMES_H
#define DSTRAIN_LIB_CHECKPOINT_NAMES_H

#define CHECKPOINT_MANIFEST  "manifest.json"
#define CHECKPOINT_MODEL     "model.safetensors"
#define CHECKPOINT_OPTIMIZER "optimizer.safetensors"
#define CHECKPOINT_SCRIPT    "script.pt"
/* Holds the strategy's shared arrays, in transit and if the files of ranks may be missing. */
#define CHECKPOINT_SHARED "shared.safetensors"
/* Exists only in transit, and holds CHECKPOINT_RESIDUALS. */
#define CHECKPOINT_RESIDUAL_FILE "residuals.safetensors"

/* Compression residuals, and the momentum of compressed gradients. Only their sum over all ranks
 * matters, so they can be redistributed when the number of ranks changes. */
#define CHECKPOINT_RESIDUALS "residual", "velocity"

#endif
