/*
 * Gradients and weights that stay on a GPU, which quantises them. The other end is
 * runtime/script/dstrain/_ddp/codes.py.
 *
 * Shared memory holds vectors as levels, with each tensor padded to a multiple of CODER_GRID
 * elements: this rank's message, then the terms of a sum of gradients, which are the messages of
 * all members or the sums of the owners. Messages are cut on that grid, so payloads are ranges of
 * this memory.
 *
 * In an average of weights, the GPU encodes their difference from a reference, and later adds the
 * change that the host has computed. If the compression error stays in the weights, that change
 * depends only on the messages. The strategy therefore computes it as usual from the host's copy of
 * the weights, in which only running statistics and the sketcher's samples are up to date.
 */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_OFFLOAD_H
#define DSTRAIN_RUNTIME_EXCHANGE_OFFLOAD_H

#include <stdbool.h>

#include "runtime/exchange/offload_types.h"

struct exchange;
struct group;

/* All members call this before each sum; `device` may be NULL. Returns NULL if this rank must pass
 * floats, because it has too little memory, or because the exchange does more than sum levels or
 * scaled factors. */
const struct offload *offload_gradients(struct exchange *exchange, const struct group *group,
					const struct offload_device *device);
/* Likewise before each step of a strategy that averages weights, which must be equal to their
 * reference in the first. Unless `encodes`, the GPU passes floats, but only the ranges that are
 * due.
 */
const struct offload *offload_weights(struct exchange *exchange, bool encodes,
				      const struct offload_device *device);
bool offload_has_weights(const struct exchange *exchange);
bool offload_encodes(const struct exchange *exchange);
/* Call these on the training thread, from weights(). The first prepares a range for its next
 * average, and does nothing if the host has the weights. The second requires offload_has_weights.
 */
int offload_send(const struct exchange *exchange, size_t offset, size_t count,
		 const float *reference, float factor, struct error *err);
int offload_add(const struct exchange *exchange, size_t offset, size_t count, const float *change,
		struct error *err);

#endif
