/* Code shared by image layers: input check and output shape. */
#ifndef DSTRAIN_RUNTIME_MODEL_LAYERS_IMAGE_H
#define DSTRAIN_RUNTIME_MODEL_LAYERS_IMAGE_H

#include <stddef.h>

struct error;
struct shape;

/* Fails unless a sample is [channels][height][width]. */
int image_check(const struct shape *input, struct error *err);

/* Computes the output shape for a sliding kernel x kernel window. */
int image_windows(const struct shape *input, size_t kernel, size_t stride, size_t padding,
		  struct shape *output, struct error *err);

#endif
