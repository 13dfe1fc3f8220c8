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
#include "lib/schedule/order.h"
#include "lib/schedule/schedule.h"
#include "lib/schedule/stretch.h"

enum { EXPLAINED = 100 }; /* waiting jobs of a pool that get a reason, which takes linear time */
enum { ROUNDS = 32 };	  /* most attempts to find numbers of slots that fit the jobs' hosts */
#define NOISE 0.05	  /* relative error of a measured step time */

/* Jobs that share machines, directly or through others: one pool of slots. */
struct pool {
	struct queue_decision *decision;
	struct schedule_env env;
	size_t *usable;	 /* [machines] slots for this queue */
	size_t *free;	 /* [machines] slots that jobs of the pool can have */
	size_t *members; /* [count] numbers of its jobs in the queue, without fixed ones */
	struct schedule_job *jobs; /* [count] */
	size_t *slots;		   /* [count] */
	size_t count;
	bool keeps_own; /* jobs that shrink release loans first */
};

static size_t machine_of(const struct queue_decision *decision, const struct queue_host *host)
{
	return machines_index(decision->machines, host->machine);
}

static const struct queue_job *job_of(const struct queue_decision *decision, size_t i)
{
	return &decision->queue->jobs[i];
}

static bool is_loan(const struct pool *pool, const struct queue_host *host)
{
	return machines_find(pool->decision->machines, host->machine)->loaned;
}

/* Slots of a host that a job could have, with those that it has. */
static size_t room(const struct pool *pool, const struct queue_host *host)
{
	return numbers_min(pool->free[machine_of(pool->decision, host)], host->slots);
}

/* Labels each machine with the index of one machine in its pool. */
static size_t *label_machines(const struct queue_decision *decision)
{
	size_t count = decision->machines->count, *labels = xcalloc(count + 1, sizeof(*labels));

	for (size_t i = 0; i < count; i++)
		labels[i] = i;
	for (size_t i = 0; i < decision->count; i++) {
		const struct queue_job *job = job_of(decision, i);

		for (size_t k = 1; !queue_job_is_over(job) && k < job->host_count; k++) {
			size_t from = labels[machine_of(decision, &job->hosts[k])];
			size_t to = labels[machine_of(decision, &job->hosts[0])];

			for (size_t m = 0; job->hosts[k].slots && from != to && m < count; m++)
				labels[m] = labels[m] == from ? to : labels[m];
		}
	}
	return labels;
}

/* Time that a job still needs on its minimum slots, where a step takes `step_s`. Without a total of
 * steps, a job is expected to need as long again as it has run beyond its estimate. */
static double estimate_s(const struct queue_decision *decision, size_t i, double step_s)
{
	const struct decision_job *known = &decision->jobs[i];
	double done_s = known->times.measured ? known->steps_done * step_s : 0;

	if (known->times.measured && !isnan(known->steps_left))
		return known->steps_left * step_s;
	return known->duration_s > 0 ? fabs(known->duration_s - done_s)
				     : fmax(decision->usual_s, done_s);
}

/* The scheduler's step is a second of work on the minimum slots, so that equal estimates tie. */
static void add_job(struct pool *pool, size_t i, size_t most, bool crowded)
{
	const struct queue_job *job = job_of(pool->decision, i);
	const struct decision_job *known = &pool->decision->jobs[i];
	double now = pool->decision->now;
	size_t has = queue_job_slots(job);
	double *step_s = step_times_fill(&known->times, most), least_s = step_s[job->least];
	struct schedule_job *added = &pool->jobs[pool->count];

	for (size_t slots = 1; slots <= most; slots++)
		step_s[slots] /= least_s;
	pool->members[pool->count++] = i;
	*added = (struct schedule_job){
		.name = job->name,
		.id = job->id,
		.submitted = job->submitted,
		.service_s = queue_job_service_s(job),
		.waited_s = has ? job->waited_s : now - job->changed,
		.trained_s = has ? now - job->began : 0,
		.steps_left = estimate_s(pool->decision, i, least_s),
		.least = job->least,
		.most = most,
		.now = has,
		.step_s = step_s,
		.top = job->top,
		.held = job->held,
		.crowded = crowded,
		.restart_s = has ? known->restart_s : 0,
	};
	for (size_t k = 0; k < job->host_count; k++) {
		added->roams |= is_loan(pool, &job->hosts[k]);
		added->lent += is_loan(pool, &job->hosts[k]) ? job->hosts[k].has : 0;
	}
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

/* Adds the job to its pool, unless the hosts have no room for it, even alone. Without
 * preemption, a job that waits only for fixed jobs still holds its position in the order. */
static void admit(struct pool *pool, size_t i)
{
	const struct queue_job *job = job_of(pool->decision, i);
	struct decision_job *out = &pool->decision->jobs[i];
	SCOPED_BUF struct buf why = { 0 };
	size_t most = 0, usable = 0;

	for (size_t k = 0; k < job->host_count; k++) {
		most += room(pool, &job->hosts[k]);
		usable += numbers_min(pool->usable[machine_of(pool->decision, &job->hosts[k])],
				      job->hosts[k].slots);
	}
	most = numbers_min(most, job->most);
	if (most >= job->least || job->held) {
		add_job(pool, i, most < job->least ? job->least : most, false);
		return;
	}
	if (usable >= job->least && !pool->env.policy->pauses)
		add_job(pool, i, job->least, true);
	add_troubles(pool->decision, job, &why);
	if (!why.length)
		buf_addf(&why, "needs %zu slot%s, %s", job->least, job->least == 1 ? "" : "s",
			 most ? "but fewer are free" : "but none is free");
	out->why = buf_take(&why);
}

/* Orders hosts for a job that can take `left` slots of them. As in Aryl, its minimum prefers our
 * own hosts, and further slots prefer loans, whose return then only shrinks it. */
static double preference(bool wants_own, bool loaned, bool in_use, size_t left)
{
	return (wants_own && !loaned ? 4e6 : 0) + (in_use ? 2e6 : 0) + (loaned ? 1e6 : 0) +
	       (double)left;
}

/* Gives a job slots until it has `goal`; if `keeps`, only slots that it has now. Returns false if
 * too few are free. */
static bool fill(struct pool *pool, size_t i, size_t goal, bool keeps)
{
	const struct queue_job *job = job_of(pool->decision, i);
	size_t *slots = pool->decision->jobs[i].slots;

	for (size_t got; (got = decision_slots(pool->decision, i)) < goal;) {
		size_t best = 0, take = 0;
		bool wants_own = got < job->least || (keeps && pool->keeps_own);
		double highest = 0;

		for (size_t k = 0; k < job->host_count; k++) {
			const struct queue_host *host = &job->hosts[k];
			size_t limit = keeps ? numbers_min(host->has, host->slots) : host->slots;
			size_t left = numbers_min(limit - slots[k], room(pool, host));
			double value = preference(wants_own, is_loan(pool, host),
						  slots[k] || (!keeps && host->has), left);

			if (left && value > highest) {
				highest = value;
				take = numbers_min(left, goal - got);
				best = k;
			}
		}
		if (!take)
			return false;
		slots[best] += take;
		pool->free[machine_of(pool->decision, &job->hosts[best])] -= take;
	}
	return true;
}

static void clear_slots(struct pool *pool, size_t i)
{
	const struct queue_job *job = job_of(pool->decision, i);
	size_t *slots = pool->decision->jobs[i].slots;

	for (size_t k = 0; k < job->host_count; k++) {
		if (slots[k])
			pool->free[machine_of(pool->decision, &job->hosts[k])] += slots[k];
		slots[k] = 0;
	}
}

/* Frees one slot of a machine. A job above its minimum shrinks; if `moves`, a job that accepts
 * loans takes another slot instead. */
static bool evict(struct pool *pool, const char *machine, bool moves)
{
	for (size_t i = pool->count; i-- > 0;) {
		size_t member = pool->members[i], *slots = pool->decision->jobs[member].slots;
		const struct queue_job *job = job_of(pool->decision, member);
		size_t got = pool->slots[i] ? decision_slots(pool->decision, member) : 0;

		for (size_t k = 0; got && k < job->host_count; k++) {
			if (!slots[k] || strcmp(job->hosts[k].machine, machine) != 0 ||
			    (moves ? !pool->jobs[i].roams || !fill(pool, member, got + 1, false)
				   : got <= job->least))
				continue;
			slots[k]--;
			pool->free[machine_of(pool->decision, &job->hosts[k])]++;
			if (!moves) /* two jobs that swap hosts would wait for each other */
				pool->slots[i] = got - 1;
			return true;
		}
	}
	return false;
}

/* With preemption, other jobs move to loans for a job that refuses them. */
static bool place_minimum(struct pool *pool, size_t i)
{
	size_t member = pool->members[i], *slots = pool->decision->jobs[member].slots;
	const struct queue_job *job = job_of(pool->decision, member);
	int passes = pool->env.policy->pauses && !pool->jobs[i].roams ? 2 : 1;
	bool fits = fill(pool, member, job->least, false);

	for (int moves = 0; moves < passes; moves++)
		for (size_t k = 0; k < job->host_count; k++)
			while (!fits && slots[k] < job->hosts[k].slots &&
			       evict(pool, job->hosts[k].machine, moves))
				fits = fill(pool, member, job->least, false);
	if (!fits)
		clear_slots(pool, member);
	pool->jobs[i].crowded = !fits;
	return fits;
}

/* Running jobs keep their slots first, so that few jobs change hosts. Returns false if a job's
 * hosts lack its slots, and limits that job for the next round. */
static bool place(struct pool *pool)
{
	bool fits = true;

	for (size_t i = 0; i < pool->count; i++)
		clear_slots(pool, pool->members[i]);
	for (size_t i = 0; i < pool->count; i++)
		if (!fill(pool, pool->members[i], pool->slots[i], true) && pool->keeps_own &&
		    (!pool->jobs[i].roams ||
		     decision_slots(pool->decision, pool->members[i]) < pool->jobs[i].least)) {
			pool->keeps_own = false; /* this job needs our own hosts more */
			return place(pool);
		}
	for (int roams = 0; roams < 2; roams++)
		for (size_t i = 0; i < pool->count; i++)
			if (pool->slots[i] && pool->jobs[i].roams == roams)
				fits &= place_minimum(pool, i);
	for (size_t i = 0; i < pool->count; i++)
		if (!pool->jobs[i].crowded &&
		    !fill(pool, pool->members[i], pool->slots[i], false)) {
			pool->jobs[i].most = decision_slots(pool->decision, pool->members[i]);
			fits = false;
		}
	return fits;
}

static void explain(struct pool *pool, const struct schedule_env *env, size_t i)
{
	struct decision_job *out = &pool->decision->jobs[pool->members[i]];
	const struct queue_job *job = job_of(pool->decision, pool->members[i]);
	SCOPED_FREE char *reason = schedule_reason(pool->slots, env, i);
	bool guesses = pool->slots[i] > job->least && !out->times.measured;
	struct buf text = { 0 };
	size_t used = 0;

	for (size_t k = 0; k < pool->count; k++)
		used += pool->slots[k];
	buf_addf(&text, "%s", guesses ? "using idle slots" : reason);
	if (env->policy->stretch && pool->slots[i] && pool->slots[i] < pool->jobs[i].most &&
	    used < env->slots + env->lent)
		buf_addf(&text, "; more slots would not be faster");
	if (decision_slots(pool->decision, pool->members[i]) < job->most && !job->held)
		add_troubles(pool->decision, job, &text);
	out->why = buf_take(&text);
}

/* True if the same jobs would run as now, only on other numbers of slots, which would save less
 * than the pauses for that cost. Fewer slots count as faster only beyond the noise. */
static bool is_idle_change(const struct pool *pool, const struct schedule_env *env)
{
	double saved_s = 0;
	size_t used = 0;

	for (size_t i = 0; i < pool->count; i++) {
		const struct schedule_job *job = &pool->jobs[i];
		double ratio;

		if ((pool->slots[i] > 0) != (job->now > 0) || job->now > job->most)
			return false;
		used += job->now;
		if (pool->slots[i] == job->now)
			continue;
		ratio = job->step_s[pool->slots[i]] / job->step_s[job->now];
		saved_s -= 2 * (env->pause_s + job->restart_s);
		if (pool->slots[i] > job->now || ratio > 1 || ratio < 1 - NOISE)
			saved_s += stretch_saves(job, job->now, pool->slots[i]);
	}
	return saved_s < 0 && used <= env->slots + env->lent;
}

static void decide_pool(struct pool *pool)
{
	const struct schedule_env *env = &pool->env;
	SCOPED_FREE double *ends_s = xcalloc(pool->count, sizeof(*ends_s));
	bool measured = false;
	size_t waiting = 0, rounds = 0;

	for (size_t i = 0; i < pool->count; i++)
		measured |= pool->decision->jobs[pool->members[i]].times.measured != NULL;
	if (measured)
		forecast(ends_s, env);
	do {
		schedule(pool->slots, env);
		if (is_idle_change(pool, env))
			for (size_t i = 0; i < pool->count; i++)
				pool->slots[i] = pool->jobs[i].now;
		pool->keeps_own = true;
	} while (!place(pool) && ++rounds < ROUNDS);
	for (size_t i = 0; i < pool->count; i++) {
		struct decision_job *out = &pool->decision->jobs[pool->members[i]];

		if (!out->why && (pool->slots[i] || waiting < EXPLAINED))
			explain(pool, env, i);
		waiting += !pool->slots[i] && !pool->jobs[i].held;
		out->ends_s = isnan(out->steps_left) || !measured ? NAN : ends_s[i];
	}
	for (size_t i = 0; i < pool->count; i++)
		free((void *)(uintptr_t)pool->jobs[i].step_s);
}

/* Lets fixed jobs keep what they have, and takes it out of the pool. The slots of a preempted job
 * stay in the pool, or small jobs would take them one by one from the job that it stops for. */
static void keep_fixed(struct queue_decision *decision, size_t *free)
{
	for (size_t i = 0; i < decision->count; i++) {
		const struct queue_job *job = job_of(decision, i);
		struct decision_job *out = &decision->jobs[i];
		bool preempted = job->stops && !job->held && job->state == QUEUE_RUNNING;

		out->slots = xcalloc(job->host_count + 1, sizeof(*out->slots));
		out->why = NULL;
		out->ends_s = NAN;
		for (size_t k = 0; out->fixed && !preempted && k < job->host_count; k++) {
			size_t *left = &free[machine_of(decision, &job->hosts[k])];

			out->slots[k] = job->hosts[k].has;
			*left -= numbers_min(out->slots[k], *left);
		}
	}
}

/* Slots for our jobs. These keep what they have if others came later, but take nothing again. */
static size_t usable_now(const struct machine *machine)
{
	size_t usable = machine_usable(machine), has = numbers_min(machine->has, usable);
	size_t taken = machine->yields ? machine->slots : machine->others + machine->claimed;

	if (!taken || !usable)
		return usable;
	return machine->slots > taken + has ? machine->slots - taken : has;
}

void decide(struct queue_decision *decision)
{
	size_t machines = decision->machines->count, count = decision->count;
	const struct machine *entries = decision->machines->entries;
	SCOPED_FREE size_t *labels = label_machines(decision);
	struct pool pool = { .decision = decision,
			     .env = { .policy = decision->policy, .pause_s = decision->pause_s },
			     .usable = xcalloc(machines + 1, sizeof(*pool.usable)),
			     .slots = xcalloc(count + 1, sizeof(*pool.slots)),
			     .free = xcalloc(machines + 1, sizeof(*pool.free)),
			     .members = xcalloc(count + 1, sizeof(*pool.members)),
			     .jobs = xcalloc(count + 1, sizeof(*pool.jobs)) };

	pool.env.policy = order_policy(&pool.env);
	pool.env.jobs = pool.jobs;
	for (size_t i = 0; i < machines; i++)
		if (!entries[i].loaned || pool.env.policy->borrows)
			pool.free[i] = pool.usable[i] = usable_now(&entries[i]);
	keep_fixed(decision, pool.free);
	for (size_t label = 0; label < machines; label++) {
		pool.count = pool.env.slots = pool.env.lent = 0;
		for (size_t i = 0; i < machines; i++)
			if (labels[i] == label)
				*(entries[i].loaned ? &pool.env.lent : &pool.env.slots) +=
					pool.free[i];
		for (size_t i = 0; i < count; i++) {
			const struct queue_job *job = job_of(decision, i);

			if (!queue_job_is_over(job) && !decision->jobs[i].fixed &&
			    job->host_count &&
			    labels[machine_of(decision, &job->hosts[0])] == label)
				admit(&pool, i);
		}
		pool.env.job_count = pool.count;
		if (pool.count)
			decide_pool(&pool);
	}
	free(pool.jobs);
	free(pool.members);
	free(pool.slots);
	free(pool.usable);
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
