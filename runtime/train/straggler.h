/* Injected stragglers: slows a step down to the duration that the `fault` section asks for. */
#ifndef DSTRAIN_RUNTIME_TRAIN_STRAGGLER_H
#define DSTRAIN_RUNTIME_TRAIN_STRAGGLER_H

#include <stddef.h>

struct loop;

/* Sleeps until the fraction of a step that started at `start` (clock_now) has lasted long enough.
 * Returns early if the rank has to stop or a peer is lost. */
void straggler_delay(struct loop *loop, size_t step, double start, double fraction);

#endif
