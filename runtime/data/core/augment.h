/* Data augmentation: random crops and flips of training images. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_AUGMENT_H
#define DSTRAIN_RUNTIME_DATA_CORE_AUGMENT_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct rng;
struct shape;

struct augment_params {
	size_t crop; /* padding in pixels, before a crop to the image's size */
	bool flip;   /* mirrors half of the images, left to right */
};

bool augment_wanted(const struct augment_params *params);
int augment_check(const struct augment_params *params, const struct shape *shape,
		  struct error *err);
/* Augments one image [channels][rows][columns]. The padding has the value `around[channel]`, or 0
 * if that is NULL. */
void augment(const struct augment_params *params, const struct rng *rng, const struct shape *shape,
	     const float *around, const float *image, float *out);

#endif
