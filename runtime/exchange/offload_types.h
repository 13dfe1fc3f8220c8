/* The types of offload.h, which are a part of an exchange. */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_OFFLOAD_TYPES_H
#define DSTRAIN_RUNTIME_EXCHANGE_OFFLOAD_TYPES_H

#include <stddef.h>
#include <stdint.h>

struct error;

/* Actions on a range of the weights. Keep in sync with dstrain/_ddp/codes.py. */
enum offload_action {
	OFFLOAD_FETCH,	/* update the host's copy */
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
	unsigned char *memory; /* [bytes] for levels */
	size_t bytes;
	/* Blocks until the GPU has carried out the request. */
	int (*request)(void *arg, const struct offload_request *request, struct error *err);
	void *arg;
};

struct offload {
	struct {
		uint64_t width, block, term_width, term_block, terms;
	} layout;	      /* zero: this rank passes floats */
	float factor;	      /* for the decoded sum: the loss scale, or NaN after an overflow */
	unsigned char *terms; /* NULL: the host decodes */
	size_t padded;	      /* elements of a vector */
	struct offload_device device; /* zero unless the weights stay on it */
};

#endif
