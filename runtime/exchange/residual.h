/*
 * Error feedback (Seide et al. 2014; Karimireddy et al. 2019): the compression error of a message
 * is kept as residual, and sent later. Vectors are ranges of a block, identified by their offset.
 *
 * Momentum correction (Lin et al., "Deep gradient compression", ICLR 2018): instead of the gradient
 * x, the velocity u = m u + x is accumulated, and reset at sent coordinates (momentum factor
 * masking). The optimizer must then have no momentum of its own. Dense messages keep u, which then
 * acts like the optimizer's momentum, a little delayed.
 */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_RESIDUAL_H
#define DSTRAIN_RUNTIME_EXCHANGE_RESIDUAL_H

#include <stddef.h>

#include "runtime/compress/core/compress.h"
#include "runtime/exchange/state_array.h"
#include "runtime/optim/optim.h"

struct coder;
struct error;
struct residual;

/* Creates a residual of `count` floats. Only feedback kinds with momentum use `momentum`. */
struct residual *residual_new(enum feedback kind, const struct optim_momentum *momentum,
			      size_t count);

/* Adds x[count], which is block[offset ..), to the residual. Returns the vector to encode: x
 * itself, or the residual. */
float *residual_due(struct residual *residual, size_t offset, float *x, size_t count);

/* Subtracts a message that this rank encoded from the residual of block[offset ..). Discards a
 * residual that has overflowed, so that one bad step cannot corrupt later steps. */
int residual_settle(struct residual *residual, const struct coder *coder,
		    const unsigned char *message, size_t length, size_t offset, size_t count,
		    struct error *err);

/* Like residual_settle, when the caller has already subtracted the sent values from
 * residual_values(). */
void residual_settled(struct residual *residual, size_t offset, size_t count);

float *residual_values(struct residual *residual); /* [count]; NULL: no feedback */
/* Fills arrays[], at most two, and returns their number. */
size_t residual_state(struct residual *residual, struct state_array *arrays);
unsigned residual_copies(enum feedback kind);  /* arrays of `count` floats that it allocates */
void residual_free(struct residual *residual); /* may be NULL */

#endif
