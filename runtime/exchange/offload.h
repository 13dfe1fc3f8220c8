/*
 * Sums of gradients that stay on a GPU, which encodes them and decodes the result. The other end is
 * runtime/script/dstrain/_ddp_codes.py.
 *
 * Shared memory holds vectors as levels, with each tensor padded to a multiple of CODER_GRID
 * elements: this rank's gradient, then the terms of the sum, which are the messages of all members
 * or the sums of the owners. Messages are cut on that grid, so payloads are ranges of this memory.
 */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_OFFLOAD_H
#define DSTRAIN_RUNTIME_EXCHANGE_OFFLOAD_H

#include <stdint.h>

#include "runtime/exchange/pipeline.h"

struct offload {
	struct {
		uint64_t width, block, term_width, term_block, terms;
	} layout;
	float factor;	      /* for the decoded sum: the loss scale, or NaN after an overflow */
	unsigned char *terms; /* NULL: this rank passes floats */
	size_t padded;	      /* elements of a vector */
};

/* All members call this before each sum. Returns NULL if this rank must pass floats, because it has
 * too little memory (or 0 bytes), or because the exchange does more than sum levels. */
const struct offload *offload_begin(struct exchange *exchange, const struct group *group,
				    unsigned char *memory, size_t bytes);
/* Checks a message for `sum`, and stores it in a term. */
int offload_store(const struct exchange *exchange, const struct vector *sum, int term,
		  const unsigned char *message, size_t length, struct error *err);

#endif
