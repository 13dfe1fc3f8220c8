/* Parameters of the softmax cross-entropy kernel. */
#ifndef DSTRAIN_RUNTIME_CROSS_ENTROPY_H
#define DSTRAIN_RUNTIME_CROSS_ENTROPY_H

#include <stddef.h>

struct cross_entropy {
	size_t rows, outputs;
	const float *logits, *targets;
	float scale;
	float *gradients; /* multiplied by scale; NULL: not needed; may alias logits */
};

#endif
