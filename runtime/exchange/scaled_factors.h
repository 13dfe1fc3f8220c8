/*
 * PowerSGD with `bits`, which spends its bytes on rank instead of precision. As in
 * exchange_factors.c, the ranks sum P = M Q and then Q = M^T P. The differences are:
 *
 * - M is divided by the recent root mean squares of its rows and columns, so that the factors
 *   approximate the update of an adaptive optimizer.
 * - Both sums are rounded, by an inner exchange whose block holds all P and then all Q. Tensors
 * that are too small for factors take the place of their P. Errors are fed back.
 * - The product of the final factors is exact, so all processors decode the same bits.
 *
 * A script keeps M and computes its products itself; see dstrain/_ddp/factors.py. It is busy until
 * its backward pass ends, so all Q are then summed together.
 */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_SCALED_FACTORS_H
#define DSTRAIN_RUNTIME_EXCHANGE_SCALED_FACTORS_H

#include "runtime/exchange/exchange_internal.h"

/* Returns NULL if no scheme rounds its factors. Otherwise the caller creates exchange->inner from
 * `inner`. Requires exchange->coder. */
struct scaled_factors *scaled_factors_new(const struct exchange *exchange,
					  struct exchange_env *inner);
/* These four accept NULL. The first returns true if this module sums the piece. */
bool scaled_factors_has(const struct scaled_factors *factors, const struct coder_piece *piece);
size_t scaled_factors_bytes(const struct scaled_factors *factors); /* of all P, at 3 bits */
size_t scaled_factors_state(struct scaled_factors *factors, struct state_array *arrays);
void scaled_factors_free(struct scaled_factors *factors);

/* Replaces its pieces of vectors[count] with their sums. */
int scaled_factors_sum(struct exchange *exchange, const struct vector *vectors, size_t count,
		       struct error *err);

/* Moves the factors to the script's memory. Returns their rank, or 0 if they do not fit. */
size_t scaled_factors_offload(struct scaled_factors *factors, const struct offload_device *device);
/* Returns true, and zeroes them, if the script's values for block[start .. end) are not finite. */
bool scaled_factors_drop_overflow(struct scaled_factors *factors, size_t start, size_t end);

#endif
