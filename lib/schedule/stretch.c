/* Greedy growth: a heap of each job's best next growth. */
#include "lib/schedule/stretch.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/memory.h"

enum { FEW = 16 };

struct growth {
	size_t job, more; /* slots */
	double value_s;	  /* per slot */
};

struct heap {
	struct growth *items;
	size_t count;
};

double stretch_saves(const struct schedule_job *job, size_t from, size_t to)
{
	if (!job->step_s || isnan(job->steps_left))
		return 0;
	return job->steps_left * (job->step_s[from] - job->step_s[to]);
}

/* Ties go to the job that stands first, so that results do not depend on the heap. */
static bool is_better(const struct growth *a, const struct growth *b)
{
	return a->value_s > b->value_s || (a->value_s == b->value_s && a->job < b->job);
}

static void heap_sink(struct heap *heap, size_t i)
{
	struct growth moved = heap->items[i];

	for (size_t child; (child = 2 * i + 1) < heap->count; i = child) {
		if (child + 1 < heap->count &&
		    is_better(&heap->items[child + 1], &heap->items[child]))
			child++;
		if (!is_better(&heap->items[child], &moved))
			break;
		heap->items[i] = heap->items[child];
	}
	heap->items[i] = moved;
}

/* Slots that a job may have now, from those that it has been given. */
static size_t limit_of(const struct schedule_env *env, const struct schedule_job *job, size_t slots)
{
	size_t limit = env->steady && job->now < job->most ? job->now : job->most;

	return limit > slots ? limit : slots;
}

/*
 * Finds the best next growth from `slots`. Step times need not fall evenly: a job may gain nothing
 * from one more slot and much from two. Taking a slot from a job that has it would cost two pauses.
 */
static bool grow_best(struct growth *best, const struct schedule_env *env, size_t slots,
		      const struct schedule_room *room)
{
	const struct schedule_job *job = &env->jobs[best->job];
	size_t most = limit_of(env, job, slots);
	double pauses_s = 2 * (env->pause_s + job->restart_s);

	best->value_s = 0;
	if (most > slots + room_for(room, job))
		most = slots + room_for(room, job);
	for (size_t to = slots + 1; to <= most; to++) {
		double saves_s = stretch_saves(job, slots, to);
		double value_s = (saves_s + (to <= job->now ? pauses_s : 0)) / (double)(to - slots);

		if (saves_s > (to <= job->now ? 0 : pauses_s) && value_s > best->value_s) {
			best->value_s = value_s;
			best->more = to - slots;
		}
	}
	return best->value_s > 0;
}

/* Gives each job all that it can use, if that fits. */
static bool grow_all(size_t *slots, const struct schedule_env *env, struct schedule_room *room)
{
	size_t wanted = 0, limit = room->own < room->all ? room->own : room->all;

	for (size_t i = 0; i < env->job_count && wanted <= limit; i++)
		if (slots[i])
			wanted += limit_of(env, &env->jobs[i], slots[i]) - slots[i];
	for (size_t i = 0; i < env->job_count && wanted <= limit; i++) {
		struct growth growth = { .job = i };

		while (slots[i] && slots[i] < env->jobs[i].most &&
		       grow_best(&growth, env, slots[i], room)) {
			slots[i] += growth.more;
			room_take(room, &env->jobs[i], growth.more);
		}
	}
	return wanted <= limit;
}

/* Takes a slot from the job that loses least by it, of those that have more than they need. */
static bool take_least(size_t *slots, const struct schedule_env *env, bool own)
{
	size_t best = env->job_count;
	double least_s = INFINITY;

	for (size_t i = 0; i < env->job_count; i++) {
		const struct schedule_job *job = &env->jobs[i];
		double loss_s;

		if (slots[i] <= job->least || (own && job->roams))
			continue;
		loss_s = stretch_saves(job, slots[i] - 1, slots[i]);
		if (loss_s < least_s) {
			least_s = loss_s;
			best = i;
		}
	}
	if (best < env->job_count)
		slots[best]--;
	return best < env->job_count;
}

/* Jobs keep their slots, except for the few that others need now. Returns false, and changes
 * nothing, if more than a few are needed. */
static bool keep_most(size_t *slots, const struct schedule_env *env,
		      const struct schedule_room *room)
{
	size_t own = 0, all = 0;

	for (size_t i = 0; i < env->job_count; i++) {
		const struct schedule_job *job = &env->jobs[i];
		size_t more = slots[i] ? limit_of(env, job, slots[i]) - slots[i] : 0;

		all += more;
		own += job->roams ? 0 : more;
	}
	if (all > room->all + FEW || own > room->own + FEW)
		return false;
	for (size_t i = 0; i < env->job_count; i++)
		if (slots[i])
			slots[i] = limit_of(env, &env->jobs[i], slots[i]);
	for (; own > room->own && take_least(slots, env, true); own--)
		all--;
	for (; all > room->all && take_least(slots, env, false); all--)
		;
	return true;
}

void stretch_greedily(size_t *slots, const struct schedule_env *env, struct schedule_room room)
{
	struct heap heap;

	if ((env->steady && keep_most(slots, env, &room)) || grow_all(slots, env, &room))
		return;
	heap = (struct heap){ .items = xcalloc(env->job_count, sizeof(*heap.items)) };
	for (size_t i = 0; i < env->job_count; i++) {
		struct growth *best = &heap.items[heap.count];

		best->job = i;
		heap.count += slots[i] > 0 && slots[i] < env->jobs[i].most &&
			      grow_best(best, env, slots[i], &room);
	}
	for (size_t i = heap.count / 2; i-- > 0;)
		heap_sink(&heap, i);
	while (heap.count && room.all) {
		struct growth *best = &heap.items[0];
		const struct schedule_job *job = &env->jobs[best->job];

		if (best->more <= room_for(&room, job)) {
			slots[best->job] += best->more;
			room_take(&room, job, best->more);
		}
		if (!grow_best(best, env, slots[best->job], &room))
			*best = heap.items[--heap.count];
		heap_sink(&heap, 0);
	}
	free(heap.items);
}
