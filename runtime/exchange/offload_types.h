/* The types of offload.h, which are a part of an exchange. */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_OFFLOAD_TYPES_H
#define DSTRAIN_RUNTIME_EXCHANGE_OFFLOAD_TYPES_H

#include <stddef.h>
#include <stdint.h>

struct error;

/* Actions on a range of the weights. Keep in sync with dstrain/_ddp/codes.py. */
enum offload_action {
	OFFLOAD_FETCH,	/* update the host's copy; with factors, compute all Q */
	OFFLOAD_ENCODE, /* factor * (weights - operand) becomes this rank's message */
	OFFLOAD_ADD	/* add the operand */
};

struct offload_request {
	uint64_t offset, count;
	double factor;
	enum offload_action action;
	const float *operand; /* a whole block */
};

struct offload_device {
	unsigned char *memory;
	size_t bytes, factor_bytes; /* of it, that levels or low-rank factors may use */
	/* Blocks until the GPU has carried out the request. */
	int (*request)(void *arg, const struct offload_request *request, struct error *err);
	void *arg;
};

struct offload {
	struct {
		uint64_t width, block, term_width, term_block, terms;
		uint64_t rank; /* of scaled_factors.h; the others are then 0 */
	} layout;	       /* zero: this rank passes floats */
	float factor;	       /* for the decoded sum: the loss scale, or NaN after an overflow */
	unsigned char *terms;  /* NULL: the host decodes */
	size_t padded;	       /* elements of a vector */
	struct offload_device device; /* zero unless the weights stay on it */
};

#endif
