/* Decides which slots of which machines each job has from now on. */
#include "lib/queue/decision.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/queue/forecast.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/machines.h"
#include "lib/schedule/schedule.h"
#include "lib/schedule/stretch.h"

enum { EXPLAINED = 100 }; /* waiting jobs of a pool that get a reason, which takes linear time */

/* Jobs that share machines, directly or through others: one pool of slots. */
struct pool {
	struct queue_decision *decision;
	size_t *free;	 /* [machines] slots that jobs of the pool can have */
	size_t *members; /* [count] numbers of its jobs in the queue, without fixed ones */
	struct schedule_job *jobs; /* [count] */
	size_t *slots;		   /* [count] */
	size_t count;
};

static size_t machine_of(const struct queue_decision *decision, const struct queue_host *host)
{
	return (size_t)(machines_find(decision->machines, host->machine) -
			decision->machines->entries);
}

static const struct queue_job *job_of(const struct queue_decision *decision, size_t i)
{
	return &decision->queue->jobs[i];
}

/* Slots of a host that a job could have, with those that it has. */
static size_t room(const struct pool *pool, const struct queue_host *host)
{
	return numbers_min(pool->free[machine_of(pool->decision, host)], host->slots);
}

/* Labels each machine with the lowest machine index in its pool. */
static size_t *label_machines(const struct queue_decision *decision)
{
	size_t count = decision->machines->count, *labels = xcalloc(count + 1, sizeof(*labels));
	bool changes = true;

	for (size_t i = 0; i < count; i++)
		labels[i] = i;
	while (changes) {
		changes = false;
		for (size_t i = 0; i < decision->count; i++) {
			const struct queue_job *job = job_of(decision, i);
			size_t least = count;

			for (size_t k = 0; !queue_job_is_over(job) && k < job->host_count; k++)
				least = numbers_min(least,
						    labels[machine_of(decision, &job->hosts[k])]);
			for (size_t k = 0; !queue_job_is_over(job) && k < job->host_count; k++) {
				size_t *label = &labels[machine_of(decision, &job->hosts[k])];

				changes |= *label != least;
				*label = least;
			}
		}
	}
	return labels;
}

static void add_job(struct pool *pool, size_t i, size_t most)
{
	const struct queue_job *job = job_of(pool->decision, i);
	const struct decision_job *known = &pool->decision->jobs[i];
	double now = pool->decision->now;
	size_t has = queue_job_slots(job);
	double *step_s = step_times_fill(&known->times, most);

	pool->members[pool->count] = i;
	pool->jobs[pool->count++] = (struct schedule_job){
		.name = job->name,
		.submitted = job->submitted,
		.service_s = queue_job_service_s(job),
		.waited_s = has ? job->waited_s : now - job->changed,
		.trained_s = has ? now - job->began : 0,
		.steps_left = known->times.measured ? known->steps_left
						    : pool->decision->usual_s / step_s[1],
		.least = job->least,
		.most = most,
		.now = has,
		.step_s = step_s,
		.top = job->top,
		.held = job->held,
	};
}

/* Lists the job's machines that do not answer or have other users. */
static void add_troubles(const struct queue_decision *decision, const struct queue_job *job,
			 struct buf *out)
{
	for (size_t i = 0; i < job->host_count; i++) {
		const struct machine *machine =
			machines_find(decision->machines, job->hosts[i].machine);
		const char *before = out->length ? "; " : "";

		if (machine->error)
			buf_addf(out, "%s%s", before, machine->error);
		else if (machine->asked == 0)
			buf_addf(out, "%schecking %s", before, job->hosts[i].name);
		else if (machine->users)
			buf_addf(out, "%s%s is in use by %s", before, job->hosts[i].name,
				 machine->users);
		else if (machine->yields)
			buf_addf(out, "%sanother user is next in line for %s", before,
				 job->hosts[i].name);
	}
}

/* Adds the job to its pool, unless the hosts have no room for it, even alone. */
static void admit(struct pool *pool, size_t i)
{
	const struct queue_job *job = job_of(pool->decision, i);
	struct decision_job *out = &pool->decision->jobs[i];
	SCOPED_BUF struct buf why = { 0 };
	size_t most = 0;

	for (size_t k = 0; k < job->host_count; k++)
		most += room(pool, &job->hosts[k]);
	most = most < job->most ? most : job->most;
	if (most >= job->least || job->held) {
		add_job(pool, i, most < job->least ? job->least : most);
		return;
	}
	add_troubles(pool->decision, job, &why);
	if (!why.length)
		buf_addf(&why, "needs %zu slot%s, %s", job->least, job->least == 1 ? "" : "s",
			 most ? "but fewer are free" : "but none is free");
	out->why = buf_take(&why);
}

/* Keeps slots that the job has, up to `wanted`: whole hosts before parts of some. */
static size_t keep_slots(struct pool *pool, size_t i, size_t wanted)
{
	const struct queue_job *job = job_of(pool->decision, i);
	size_t *slots = pool->decision->jobs[i].slots, kept = 0;

	while (kept < wanted) {
		size_t best = job->host_count, most = 0, take;

		for (size_t k = 0; k < job->host_count; k++) {
			size_t has = numbers_min(job->hosts[k].has, room(pool, &job->hosts[k]));

			if (!slots[k] && has > most) {
				most = has;
				best = k;
			}
		}
		if (best == job->host_count)
			break;
		take = most < wanted - kept ? most : wanted - kept;
		slots[best] = take;
		pool->free[machine_of(pool->decision, &job->hosts[best])] -= take;
		kept += take;
	}
	return kept;
}

/* Adds slots: of the hosts that the job has already, then of those with the most free ones. */
static size_t add_slots(struct pool *pool, size_t i, size_t wanted)
{
	const struct queue_job *job = job_of(pool->decision, i);
	size_t *slots = pool->decision->jobs[i].slots, added = 0;

	while (added < wanted) {
		size_t best = job->host_count, most = 0, take = 0;

		for (size_t k = 0; k < job->host_count; k++) {
			size_t free = pool->free[machine_of(pool->decision, &job->hosts[k])];
			size_t left = numbers_min(job->hosts[k].slots - slots[k], free);

			if (left && (slots[k] ? left + (size_t)1e6 : left) > most) {
				most = slots[k] ? left + (size_t)1e6 : left;
				take = left;
				best = k;
			}
		}
		if (best == job->host_count)
			break;
		take = take < wanted - added ? take : wanted - added;
		slots[best] += take;
		pool->free[machine_of(pool->decision, &job->hosts[best])] -= take;
		added += take;
	}
	return added;
}

static void clear_slots(struct pool *pool, size_t i)
{
	const struct queue_job *job = job_of(pool->decision, i);
	size_t *slots = pool->decision->jobs[i].slots;

	for (size_t k = 0; k < job->host_count; k++) {
		pool->free[machine_of(pool->decision, &job->hosts[k])] += slots[k];
		slots[k] = 0;
	}
}

/* Running jobs keep their slots first, so that few jobs change hosts. */
static void place(struct pool *pool)
{
	SCOPED_FREE size_t *got = xcalloc(pool->count, sizeof(*got));

	for (size_t i = 0; i < pool->count; i++)
		got[i] = keep_slots(pool, pool->members[i], pool->slots[i]);
	for (size_t i = 0; i < pool->count; i++)
		if (got[i] < pool->slots[i])
			got[i] += add_slots(pool, pool->members[i], pool->slots[i] - got[i]);
	for (size_t i = 0; i < pool->count; i++)
		if (got[i] && got[i] < pool->jobs[i].least)
			clear_slots(pool, pool->members[i]);
}

/* True if the job could have free slots, but would not finish sooner with them. */
static bool is_content(const struct pool *pool, const struct schedule_env *env, size_t i)
{
	size_t used = 0;

	for (size_t k = 0; k < pool->count; k++)
		used += pool->slots[k];
	return pool->slots[i] && pool->slots[i] < pool->jobs[i].most && used < env->slots;
}

static void explain(struct pool *pool, const struct schedule_env *env, size_t i)
{
	struct decision_job *out = &pool->decision->jobs[pool->members[i]];
	const struct queue_job *job = job_of(pool->decision, pool->members[i]);
	struct buf text = { 0 };
	SCOPED_BUF struct buf troubles = { 0 };
	bool guesses = pool->slots[i] > pool->jobs[i].least && !out->times.measured;
	SCOPED_FREE char *reason =
		guesses ? xasprintf("using idle slots") : schedule_reason(pool->slots, env, i);

	buf_addf(&text, "%s%s", reason,
		 is_content(pool, env, i) ? "; more slots would not be faster" : "");
	if (decision_slots(pool->decision, pool->members[i]) < job->most && !job->held)
		add_troubles(pool->decision, job, &troubles);
	if (troubles.length)
		buf_addf(&text, "; %s", buf_text(&troubles));
	out->why = buf_take(&text);
}

/* True if the same jobs would run as now, only on other numbers of slots, which would save less
 * than the pauses for that cost. */
static bool is_idle_change(const struct pool *pool, const struct schedule_env *env)
{
	double saved_s = 0;
	size_t used = 0;

	for (size_t i = 0; i < pool->count; i++) {
		const struct schedule_job *job = &pool->jobs[i];

		if ((pool->slots[i] > 0) != (job->now > 0) || job->now > job->most)
			return false;
		used += job->now;
		if (pool->slots[i] == job->now)
			continue;
		saved_s -= 2 * env->pause_s;
		saved_s += stretch_saves(job, job->now, pool->slots[i]);
	}
	return saved_s < 0 && used <= env->slots;
}

static void decide_pool(struct pool *pool, size_t slots)
{
	struct schedule_env env = { .jobs = pool->jobs,
				    .job_count = pool->count,
				    .slots = slots,
				    .pause_s = pool->decision->pause_s };
	SCOPED_FREE double *ends_s = xcalloc(pool->count, sizeof(*ends_s));
	bool measured = false;
	size_t waiting = 0;

	pool->slots = xcalloc(pool->count, sizeof(*pool->slots));
	schedule(pool->slots, &env);
	if (is_idle_change(pool, &env))
		for (size_t i = 0; i < pool->count; i++)
			pool->slots[i] = pool->jobs[i].now;
	place(pool);
	for (size_t i = 0; i < pool->count; i++) {
		if (pool->slots[i] || waiting < EXPLAINED)
			explain(pool, &env, i);
		waiting += !pool->slots[i] && !pool->jobs[i].held;
		measured |= pool->decision->jobs[pool->members[i]].times.measured != NULL;
	}
	if (measured)
		forecast(ends_s, &env);
	for (size_t i = 0; i < pool->count; i++) {
		struct decision_job *out = &pool->decision->jobs[pool->members[i]];

		out->ends_s = isnan(out->steps_left) || !measured ? NAN : ends_s[i];
		free((void *)(uintptr_t)pool->jobs[i].step_s);
	}
	free(pool->slots);
}

/* Lets fixed jobs keep what they have, and takes it out of the pool. */
static void keep_fixed(struct queue_decision *decision, size_t *free)
{
	for (size_t i = 0; i < decision->count; i++) {
		const struct queue_job *job = job_of(decision, i);
		struct decision_job *out = &decision->jobs[i];

		out->slots = xcalloc(job->host_count + 1, sizeof(*out->slots));
		out->why = NULL;
		out->ends_s = NAN;
		for (size_t k = 0; out->fixed && k < job->host_count; k++) {
			struct machine *machine =
				machines_find(decision->machines, job->hosts[k].machine);
			size_t has = job->hosts[k].has, *left;

			out->slots[k] = has;
			if (!machine)
				continue;
			left = &free[machine - decision->machines->entries];
			*left -= numbers_min(has, *left);
		}
	}
}

/* Slots for our jobs. These keep what they have if others came later, but take nothing again. */
static size_t usable_now(const struct queue_decision *decision, const struct machine *machine)
{
	size_t usable = machine_usable(machine), free = 0, has = 0;
	size_t taken = machine->others + machine->claimed;

	if ((!taken && !machine->yields) || !usable)
		return usable;
	for (size_t i = 0; i < decision->count; i++) {
		const struct queue_job *job = job_of(decision, i);

		for (size_t k = 0; k < job->host_count; k++)
			if (strcmp(job->hosts[k].machine, machine->name) == 0)
				has += job->hosts[k].has;
	}
	if (machine->slots > taken && !machine->yields)
		free = machine->slots - taken;
	has = numbers_min(has, usable);
	return free > has ? free : has;
}

void decide(struct queue_decision *decision)
{
	size_t machines = decision->machines->count, count = decision->count;
	SCOPED_FREE size_t *labels = label_machines(decision);
	struct pool pool = { .decision = decision,
			     .free = xcalloc(machines + 1, sizeof(*pool.free)),
			     .members = xcalloc(count + 1, sizeof(*pool.members)),
			     .jobs = xcalloc(count + 1, sizeof(*pool.jobs)) };

	for (size_t i = 0; i < machines; i++)
		pool.free[i] = usable_now(decision, &decision->machines->entries[i]);
	keep_fixed(decision, pool.free);
	for (size_t label = 0; label < machines; label++) {
		size_t slots = 0;

		for (size_t i = 0; i < machines; i++)
			slots += labels[i] == label ? pool.free[i] : 0;
		pool.count = 0;
		for (size_t i = 0; i < count; i++) {
			const struct queue_job *job = job_of(decision, i);

			if (!queue_job_is_over(job) && !decision->jobs[i].fixed &&
			    job->host_count &&
			    labels[machine_of(decision, &job->hosts[0])] == label)
				admit(&pool, i);
		}
		if (pool.count)
			decide_pool(&pool, slots);
	}
	free(pool.jobs);
	free(pool.members);
	free(pool.free);
}

size_t decision_slots(const struct queue_decision *decision, size_t job)
{
	size_t slots = 0;

	for (size_t k = 0; k < decision->queue->jobs[job].host_count; k++)
		slots += decision->jobs[job].slots[k];
	return slots;
}

void decision_release(struct queue_decision *decision)
{
	for (size_t i = 0; i < decision->count; i++) {
		free(decision->jobs[i].slots);
		free(decision->jobs[i].why);
	}
}
