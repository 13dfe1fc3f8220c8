/* Data augmentation: random crops and flips of training images. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_AUGMENT_H
#define DSTRAIN_RUNTIME_DATA_CORE_AUGMENT_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct rng;
struct shape;

struct augment_params {
	size_t crop; /* padding in pixels before cropping back to the image size */
	bool flip;   /* flip horizontally with probability 0.5 */
};

bool augment_wanted(const struct augment_params *params);
int augment_check(const struct augment_params *params, const struct shape *shape,
		  struct error *err);
/* Augments one image [channels][rows][columns]. Pads with `around[channel]`, or with 0 if `around`
 * is NULL. */
void augment(const struct augment_params *params, const struct rng *rng, const struct shape *shape,
	     const float *around, const float *image, float *out);

#endif
