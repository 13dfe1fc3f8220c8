/*
 * Quasi-global momentum, after Lin, Karimireddy, Stich and Jaggi, "Quasi-global momentum:
 * accelerating decentralized deep learning on heterogeneous data", ICML 2021. On heterogeneous
 * data, a rank's local momentum drives it away from the others after every average. The movement of
 * the weights, averages included, holds the momentum of all ranks, without extra messages.
 */
#ifndef DSTRAIN_RUNTIME_SYNC_CORE_VELOCITY_H
#define DSTRAIN_RUNTIME_SYNC_CORE_VELOCITY_H

#include <stdbool.h>
#include <stddef.h>

struct sync_env;

/* Returns the sum of the learning rates of the `steps` steps that end at `last`. */
double velocity_rates(const struct sync_env *env, size_t last, size_t steps);
/* Derives the optimizer's velocity from the change of the weights from from[count] to to[count],
 * over steps whose learning rates sum to `rates`. Does nothing if env->velocity is NULL. `from`
 * may alias env->velocity. */
void velocity_follow(const struct sync_env *env, double rates, const float *from, const float *to);

/* The per-step variant, for ranks that average with a few neighbours every step. Consensus then
 * takes several steps, so a fraction of the previous velocity is kept. */
struct velocity;

/* `waits` is true if all ranks step together. Returns NULL if env->velocity is NULL; the other
 * functions accept NULL. The strategy owns the result, as with sync_own. */
struct velocity *velocity_new(const struct sync_env *env, bool waits);
/* Call before a step, with its position in the schedule and its initial weights. */
void velocity_begin(struct velocity *velocity, size_t step, const float *weight);
/* Call after the step's averages. Does nothing unless velocity_begin came first. */
void velocity_end(struct velocity *velocity, const float *weight);

#endif
