/*
 * Gradients of a loss scaler, which multiplies the loss by a large factor and skips the update if
 * the gradient then overflows. A script that may skip updates without a scaler has a scale of 1.
 *
 * Strategies and compression schemes see the gradient without that factor, so their state does not
 * depend on it, and never see values that are not finite. Ranks that combine their gradients send
 * each other one byte alongside the last batch of a step. If any of them had an overflow, all
 * restore the exchange's state of before the step and return a gradient of NaNs.
 */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_OVERFLOW_H
#define DSTRAIN_RUNTIME_EXCHANGE_OVERFLOW_H

#include <stdbool.h>

struct buckets;
struct error;
struct exchange;
struct group;
struct overflow;

/* These functions do nothing in a step whose scale is 0. */

/* Divides a batch by `scale`, before the strategy receives it. After an overflow, the batch becomes
 * zero instead. Fails as diverged if the scale has vanished, or if overflows persist at 1. */
int overflow_unscale(struct exchange *exchange, double scale, const struct buckets *batch,
		     struct error *err);
/* Declares that the group is about to combine this batch. */
void overflow_share(struct exchange *exchange, const struct group *group,
		    const struct buckets *batch);
/* The same for a sum that neither reads nor changes the state of the exchange. */
void overflow_announce(struct exchange *exchange, const struct group *group,
		       const struct buckets *batch);
/* Call it when the strategy has returned the batch, with the strategy's status, which it passes on.
 * After the last batch, multiplies the whole gradient by the scale, or fills it with NaNs. */
int overflow_rescale(struct exchange *exchange, double scale, const struct buckets *batch,
		     int status, struct error *err);
/* Returns true if the last step had an overflow at a scale of 1. */
bool overflow_is_unscaled(const struct exchange *exchange);
void overflow_free(struct overflow *overflow); /* may be NULL */

#endif
