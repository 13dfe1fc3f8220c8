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

/* A wait for other ranks in the middle of a step. */
struct activity_pause {
	struct activity *resumes; /* NULL: the rank was not computing */
	double start;
};

/* `activity` may be NULL. */
static inline struct activity_pause activity_pause(struct activity *activity)
{
	struct activity_pause pause = { activity && activity->computes ? activity : NULL,
					clock_now() };

	if (pause.resumes)
		activity_waits(activity);
	return pause;
}

/* Returns the length of the pause in seconds. */
static inline double activity_resume(const struct activity_pause *pause)
{
	if (pause->resumes)
		activity_computes(pause->resumes, pause->resumes->step);
	return clock_now() - pause->start;
}

#endif
