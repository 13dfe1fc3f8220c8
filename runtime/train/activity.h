/* Publishes to other threads whether a rank is computing a step or waiting for other ranks. */
#ifndef DSTRAIN_RUNTIME_TRAIN_ACTIVITY_H
#define DSTRAIN_RUNTIME_TRAIN_ACTIVITY_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

#include "lib/system/clock.h"

struct activity {
	atomic_size_t step; /* 1-based; 0: still starting */
	atomic_bool computes;
	_Atomic double since; /* clock_now */
	/* Since when its script has been in a collective of the process group; 0: it is not. */
	_Atomic double collective;
};

static inline void activity_computes(struct activity *activity, size_t step)
{
	activity->step = step;
	activity->computes = true;
	activity->since = clock_now();
}

static inline void activity_waits(struct activity *activity)
{
	activity->computes = false;
	activity->since = clock_now();
}

#endif
