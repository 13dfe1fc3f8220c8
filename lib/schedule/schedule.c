/* Applies a policy: jobs in its order get the slots that they need, then some get more. */
#include "lib/schedule/schedule.h"

#include <assert.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/schedule/order.h"

/* Jobs that compete for slots. */
struct line {
	struct order_place *places;
	size_t count;
	size_t needs; /* slots together */
	bool crowded; /* any of them */
	bool passes;  /* where one does not fit, the next may */
	bool stays;   /* they cannot move to hosts on loan later, and use our own first */
};

static bool is_blocked(const struct schedule_env *env, const struct line *line,
		       const struct order_place *place)
{
	const struct schedule_room whole = { env->slots, env->slots + env->lent };

	if (!place->job->crowded && place->job->least > room_for(&whole, place->job))
		return false; /* it never fits */
	return !line->passes || (place->turn && !order_policy(env)->pauses);
}

/* Gives jobs what they need. `turns`: slots of jobs in their turn. */
static void give_least(size_t *slots, const struct schedule_env *env, struct line *line,
		       struct schedule_room *room, size_t turns)
{
	/* Their order does not matter if all fit. */
	if (line->crowded || line->needs > (room->own < room->all ? room->own : room->all))
		order_sort(line->places, line->count, env, turns);
	for (size_t i = 0; i < line->count && room->all; i++) {
		const struct schedule_job *job = line->places[i].job;

		if (!job->crowded && job->least <= room_for(room, job)) {
			slots[job - env->jobs] = job->least;
			room_take(room, job, job->least);
			if (job->roams && line->stays && job->least <= room->own)
				room->own -= job->least;
		} else if (is_blocked(env, line, &line->places[i])) {
			break;
		}
	}
}

static void join(struct line *line, const struct schedule_job *job)
{
	line->places[line->count++] = (struct order_place){ .job = job };
	line->needs += job->least;
	line->crowded |= job->crowded;
}

/* Accounts for our own slots that running jobs hold although they could roam. Returns the slots of
 * promoted jobs. */
static size_t occupy(struct schedule_room *room, const struct schedule_env *env,
		     const size_t *slots, const struct line *staying)
{
	size_t turns = env->taken.aged;

	for (size_t i = 0; i < staying->count; i++) {
		const struct schedule_job *job = staying->places[i].job;
		size_t own = job->now - job->lent;

		if (own > slots[job - env->jobs])
			own = slots[job - env->jobs];
		if (job->roams)
			room->own -= own < room->own ? own : room->own;
		if (order_is_aged(order_policy(env), job))
			turns += slots[job - env->jobs];
	}
	return turns;
}

/* Returns the slots that are free after each job has what it needs, or nothing. */
static struct schedule_room start_jobs(size_t *slots, const struct schedule_env *env)
{
	const struct schedule_policy *policy = order_policy(env);
	size_t own = env->slots - env->taken.own;
	struct schedule_room room = { own,
				      own + (policy->borrows ? env->lent - env->taken.lent : 0) };
	SCOPED_FREE struct order_place *places = xcalloc(2 * env->job_count, sizeof(*places));
	struct line staying = { .places = places, .passes = true };
	struct line coming = { .places = places + env->job_count,
			       .passes = policy->passes,
			       .stays = !policy->pauses };

	for (size_t i = 0; i < env->job_count; i++) {
		const struct schedule_job *job = &env->jobs[i];

		assert(job->least > 0 && job->least <= job->most);
		slots[i] = 0;
		if (!job->held)
			join(job->now && !policy->pauses ? &staying : &coming, job);
	}
	give_least(slots, env, &staying, &room, 0);
	give_least(slots, env, &coming, &room, occupy(&room, env, slots, &staying));
	return room;
}

size_t schedule(size_t *slots, const struct schedule_env *env)
{
	const struct schedule_policy *policy = order_policy(env);
	struct schedule_room room = start_jobs(slots, env);
	size_t changes = 0;

	if (policy->stretch && room.all)
		policy->stretch(slots, env, room);
	for (size_t i = 0; i < env->job_count; i++)
		changes += slots[i] != env->jobs[i].now;
	return changes;
}
