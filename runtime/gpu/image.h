/* The compiled GPU kernels, embedded in the program. */
#ifndef DSTRAIN_RUNTIME_GPU_IMAGE_H
#define DSTRAIN_RUNTIME_GPU_IMAGE_H

extern const char gpu_image[]; /* PTX text, for Pascal and later GPUs */

#endif
