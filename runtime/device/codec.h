/* Parameters of the quantisation kernels; see runtime/device/kernels.h. */
#ifndef DSTRAIN_RUNTIME_CODEC_H
#define DSTRAIN_RUNTIME_CODEC_H

#include <stddef.h>
#include <stdint.h>

/* Statistics of a vector, summed in a fixed order; all 0 for an empty vector. */
struct code_measure {
	double below, above; /* sums of the negative and of the non-negative elements */
	size_t negative;     /* number of negative elements */
};

/* Quantisation parameters. */
struct code_rule {
	float up, inverse; /* |x| * up * inverse is in units of one level (levels) or of the
			      smallest power (powers) */
	uint32_t most;	   /* levels: the highest level; larger values are clamped */
	uint32_t sign;	   /* sign bit */
	uint32_t low;	   /* powers: exponent of code 1, biased by 127 */
	float scale;	   /* votes: multiplies x before the comparison */
};

#endif
