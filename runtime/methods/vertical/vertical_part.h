/* A host's part of a model whose first weight is split by inputs, for vertical.c. */
#ifndef DSTRAIN_RUNTIME_METHODS_VERTICAL_VERTICAL_PART_H
#define DSTRAIN_RUNTIME_METHODS_VERTICAL_VERTICAL_PART_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;
struct model;

/* The part's columns of the first weight are one tensor for the numeric inputs and one for the
 * categories, unless these are adjacent. */
struct vertical_part {
	const struct model *whole;
	const uint32_t *inputs; /* [local] see struct pooled_columns */
	size_t local;
	bool holds;	/* it also has all later tensors */
	size_t width;	/* output: outputs of the first layer */
	size_t leading; /* output: inputs in the first tensor */
};

/* Returns an outline of the part's tensors. */
struct model *vertical_part_outline(struct vertical_part *part);
/* Takes the part's share of the whole model's weights: from `path`, or random if that is NULL. */
int vertical_part_init(const struct vertical_part *part, const char *path, float *weight,
		       struct error *err);

/* Returns the offset of the first layer's weight for output o and the host's feature k. */
static inline size_t vertical_part_index(const struct vertical_part *part, size_t o, size_t k)
{
	if (k < part->leading)
		return o * part->leading + k;
	return part->width * part->leading + o * (part->local - part->leading) + k - part->leading;
}

#endif
