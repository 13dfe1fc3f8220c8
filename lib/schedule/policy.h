/* The interface of scheduling policies, and the jobs and slots on which they decide. */
#ifndef DSTRAIN_LIB_SCHEDULE_POLICY_H
#define DSTRAIN_LIB_SCHEDULE_POLICY_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/registry.h"

/*
 * Aging prevents starvation under every policy. Jobs that have waited for SCHEDULE_AGE_S take turns
 * of SCHEDULE_TURN_S or, without preemption, until they finish. They share one in SCHEDULE_TURNS
 * slots, but one of them always gets a turn even if it needs more.
 */
#define SCHEDULE_AGE_S	(8 * 3600.0)
#define SCHEDULE_TURN_S (30 * 60.0)
enum { SCHEDULE_TURNS = 4 };

/* A job that has been submitted and has not finished. */
struct schedule_job {
	const char *name; /* for schedule_reason, like `id` */
	unsigned id;
	double submitted;  /* submission time in seconds, on a clock common to all jobs */
	double service_s;  /* attained service: slots multiplied by seconds */
	double waited_s;   /* length of its current or last wait for slots */
	double trained_s;  /* time since that wait ended; 0 while it waits */
	double steps_left; /* NAN: unknown */
	size_t least;	   /* minimum slots, at least 1 */
	size_t most;	   /* maximum slots; equal to `least` unless elastic */
	size_t now;	   /* current slots; 0: waiting */
	/* [most + 1] step time in seconds by number of slots; [0] is unused. NULL: unknown, so the
	 * job gets `least`. */
	const double *step_s;
	double top;   /* priority: larger goes first under every policy; usually 0 */
	bool held;    /* paused by the user: gets no slots */
	bool roams;   /* may use hosts on loan */
	bool crowded; /* does not fit now, because the free slots are on hosts that it cannot use */
	size_t lent;  /* current slots on loaned hosts */
	double restart_s; /* time that it loses in a change, in addition to the usual pause */
};

struct schedule_policy;

/* Slots of jobs that are omitted because no decision can affect them. */
struct schedule_taken {
	size_t own, lent, aged; /* aged: held by promoted jobs, without preemption */
};

struct schedule_env {
	const struct schedule_job *jobs;
	size_t job_count;
	size_t slots; /* total of all usable hosts */
	size_t lent;  /* additional slots on loaned hosts, for jobs that roam */
	struct schedule_taken taken;
	double pause_s; /* time that a job loses when its number of slots changes */
	bool steady;	/* jobs start, shrink and pause, but none grows */
	const struct schedule_policy *policy; /* NULL: the first of schedule_policies */
};

/* Free slots. A job that roams takes from `all`, any other job from both. */
struct schedule_room {
	size_t own, all;
};

static inline size_t room_for(const struct schedule_room *room, const struct schedule_job *job)
{
	return job->roams || room->all < room->own ? room->all : room->own;
}

static inline void room_take(struct schedule_room *room, const struct schedule_job *job,
			     size_t slots)
{
	room->all -= slots;
	if (!job->roams)
		room->own -= slots;
}

struct schedule_policy {
	struct entry entry;
	/* Optional. Lower values go first, and ties go by submission time. Must not change while a
	 * job waits. */
	double (*rank)(const struct schedule_job *job);
	const char *ahead; /* why a job precedes another: "is shorter" */
	bool pauses;	   /* preemptive */
	bool passes;	   /* backfills: a later job may pass one that does not fit */
	bool borrows;	   /* uses hosts on loan */
	/* Optional. Adds slots to running jobs. */
	void (*stretch)(size_t *slots, const struct schedule_env *env, struct schedule_room room);
	double period_s; /* interval at which jobs grow; 0: whenever slots are free */
};

extern const struct registry schedule_policies;

#endif
