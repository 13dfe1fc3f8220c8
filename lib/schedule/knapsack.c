/*
 * Elastic scaling as a multiple-choice knapsack (Li et al., "Aryl", 2022): one choice of k more
 * slots for each job, of value T(least) - T(least + k), within the free slots. Jobs that may use
 * hosts on loan have a knapsack of their own; then both share the slots.
 */
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/schedule/stretch.h"

enum { CELLS = 10000000 }; /* jobs times slots that are solved exactly */

struct knapsack {
	size_t *jobs;
	size_t count, room;
	double *value;	  /* [room + 1] of the best choices within so many slots */
	double *without;  /* [room + 1] the same without the last job */
	unsigned *choice; /* [count][room + 1] more slots of each job in them */
};

/* Changing a running job costs it a pause, which the published value leaves out. */
static double value_of(const struct schedule_env *env, const struct schedule_job *job, size_t to)
{
	return stretch_saves(job, job->least, to) -
	       (job->now && job->now != to ? env->pause_s + job->restart_s : 0);
}

static void knapsack_add(struct knapsack *sack, const struct schedule_env *env, size_t which)
{
	const struct schedule_job *job = &env->jobs[which];
	unsigned *choice = &sack->choice[sack->count * (sack->room + 1)];
	size_t most = job->most - job->least;
	double none = value_of(env, job, job->least);

	sack->jobs[sack->count++] = which;
	memcpy(sack->without, sack->value, (sack->room + 1) * sizeof(*sack->value));
	for (size_t room = 0; room <= sack->room; room++)
		sack->value[room] += none;
	for (size_t k = 1; k <= most && k <= sack->room; k++) {
		double value = value_of(env, job, job->least + k);

		for (size_t room = k; room <= sack->room; room++) {
			double sum = sack->without[room - k] + value;
			bool better = sum > sack->value[room];

			sack->value[room] = better ? sum : sack->value[room];
			choice[room] = better ? (unsigned)k : choice[room];
		}
	}
}

static void knapsack_apply(const struct knapsack *sack, size_t room, size_t *slots)
{
	for (size_t i = sack->count; i-- > 0;) {
		size_t more = sack->choice[i * (sack->room + 1) + room];

		slots[sack->jobs[i]] += more;
		room -= more;
	}
}

static bool can_grow(const struct schedule_env *env, const size_t *slots, size_t i)
{
	return slots[i] && env->jobs[i].most > env->jobs[i].least && env->jobs[i].step_s;
}

static void knapsack_init(struct knapsack *sack, size_t count, size_t room)
{
	sack->room = room;
	sack->jobs = xcalloc(count, sizeof(*sack->jobs));
	sack->value = xcalloc(room + 1, sizeof(*sack->value));
	sack->without = xcalloc(room + 1, sizeof(*sack->without));
	sack->choice = xcalloc(count * (room + 1), sizeof(*sack->choice));
}

static void knapsack_release(struct knapsack *sack)
{
	free(sack->jobs);
	free(sack->value);
	free(sack->without);
	free(sack->choice);
}

/* Slots for `own`, the rest being for `roaming`, with the greatest value. */
static size_t split(const struct knapsack *own, const struct knapsack *roaming, size_t all)
{
	size_t best = 0;

	for (size_t room = 1; room <= own->room && room <= all; room++) {
		size_t rest = all - room < roaming->room ? all - room : roaming->room;
		size_t best_rest = all - best < roaming->room ? all - best : roaming->room;

		if (own->value[room] + roaming->value[rest] >
		    own->value[best] + roaming->value[best_rest])
			best = room;
	}
	return best;
}

void stretch_exactly(size_t *slots, const struct schedule_env *env, struct schedule_room room)
{
	SCOPED(knapsack_release) struct knapsack own = { 0 }, roaming = { 0 };
	size_t count[2] = { 0 }, wanted[2] = { 0 }, given;

	for (size_t i = 0; i < env->job_count; i++) {
		if (!can_grow(env, slots, i))
			continue;
		count[env->jobs[i].roams]++;
		wanted[env->jobs[i].roams] += env->jobs[i].most - env->jobs[i].least;
	}
	room.own = numbers_min(room.own, room.all);
	wanted[0] = numbers_min(wanted[0], room.own);
	wanted[1] = numbers_min(wanted[1], room.all);
	if (env->steady || count[0] * wanted[0] + count[1] * wanted[1] > CELLS) {
		stretch_greedily(slots, env, room);
		return;
	}
	knapsack_init(&own, count[0], wanted[0]);
	knapsack_init(&roaming, count[1], wanted[1]);
	for (size_t i = 0; i < env->job_count; i++)
		if (can_grow(env, slots, i))
			knapsack_add(env->jobs[i].roams ? &roaming : &own, env, i);
	given = split(&own, &roaming, room.all);
	knapsack_apply(&own, given, slots);
	given = room.all - given;
	knapsack_apply(&roaming, given < roaming.room ? given : roaming.room, slots);
}
