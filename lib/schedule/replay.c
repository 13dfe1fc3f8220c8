/* A discrete-event simulation: the scheduler runs whenever a job arrives or ends, and whenever a
 * host is lent or returned. */
#include "lib/schedule/replay.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/schedule/backlog.h"
#include "lib/schedule/loans.h"
#include "lib/schedule/order.h"

enum {
	TICK_S = 300, /* longest time between decisions while any may change */
	CROWD = 1000, /* more jobs than that make decisions rarer: by a second for each 100 */
};

struct run {
	struct backlog_job base; /* `since`: begin of its wait, or of its training */
	struct loans_share share;
	double updated; /* its steps and slot time are as of then */
	double debt_s;	/* rest of a pause, then */
	size_t place;	/* among those that run */
};

struct running {
	struct run *run;
	double ends, rank; /* by the policy */
	bool rigid;	   /* its slots change only by a pause */
};

struct state {
	const struct replay_env *env;
	struct replay *out;
	struct run *runs;
	struct running *running;
	struct backlog backlog;
	struct loans loans;
	struct schedule_job *jobs; /* with `who` and `slots`: of a decision */
	struct backlog_job **who;
	size_t *slots, listed; /* jobs in them that run */
	size_t running_count, come, ended;
	size_t own, own_used; /* slots of hosts that are not on loan */
	size_t needs, aged;   /* least slots of those that run, and of those among them that had
				 waited too long */
	double now, tick, grows, last_came;
	double turn_ends;	  /* of the last job that had waited too long */
	bool stretches;		  /* any job */
	double used_s, service_s; /* slot time until the last job came */
};

static size_t own_slots(const struct run *run)
{
	return run->base.job.now - run->share.slots;
}

static void tell(const struct state *state, const struct run *run)
{
	if (state->env->watch)
		state->env->watch(state->env->arg, state->now, (size_t)(run - state->runs),
				  run->base.job.now, run->share.slots);
}

static size_t own_free(const struct state *state)
{
	return state->own > state->own_used ? state->own - state->own_used : 0;
}

/* Brings steps and slot time up to now. */
static void refresh(struct state *state, struct run *run)
{
	struct schedule_job *job = &run->base.job;
	double passed = state->now - run->updated;
	double paused = passed < run->debt_s ? passed : run->debt_s;

	job->service_s += passed * (double)job->now;
	job->steps_left -= (passed - paused) / job->step_s[job->now];
	run->debt_s -= paused;
	run->updated = state->now;
}

/* After a change of slots, or a pause. */
static void set_end(struct state *state, struct run *run)
{
	const struct schedule_job *job = &run->base.job;

	state->running[run->place].ends =
		run->updated + run->debt_s + job->steps_left * job->step_s[job->now];
}

static void cost_pause(struct state *state, struct run *run)
{
	refresh(state, run);
	run->debt_s += state->env->pause_s;
	state->out->resizes++;
	set_end(state, run);
	tell(state, run);
}

static void drop_slots(struct state *state, struct run *run, size_t slots)
{
	size_t lent = slots < run->share.slots ? slots : run->share.slots;

	loans_return(&state->loans, &run->share, lent);
	state->own_used -= slots - lent;
	run->base.job.now -= slots;
}

/* Jobs that roam make way for other jobs and for owners. Without preemption, they first give up
 * slots above their minimum; then they move to loaned hosts. */
static void free_own(struct state *state, size_t slots)
{
	for (int moves = state->env->policy->pauses; moves < 2; moves++) {
		for (size_t i = 0; i < state->running_count && state->own_used + slots > state->own;
		     i++) {
			struct run *run = state->running[i].run;
			size_t most =
				moves ? state->loans.free : run->base.job.now - run->base.job.least;
			size_t freed = numbers_min(numbers_min(most, own_slots(run)),
						   state->own_used + slots - state->own);

			if (!run->base.job.roams || !freed)
				continue;
			if (moves)
				loans_take(&state->loans, &run->share, freed);
			else
				run->base.job.now -= freed;
			state->own_used -= freed;
			cost_pause(state, run);
		}
	}
}

static void add_slots(struct state *state, struct run *run, size_t slots)
{
	size_t lent = 0, free_lent = state->loans.free;
	bool starts = !run->base.job.now;

	if (!run->base.job.roams)
		free_own(state, slots);
	else if (!starts || state->env->policy->pauses)
		lent = slots < free_lent ? slots : free_lent;
	else if (slots > own_free(state)) /* it stays there until it ends, or the host does */
		lent = slots <= free_lent ? slots : slots - own_free(state);
	loans_take(&state->loans, &run->share, lent);
	assert(slots - lent <= own_free(state));
	state->own_used += slots - lent;
	run->base.job.now += slots;
}

static void join_running(struct state *state, struct run *run)
{
	const struct schedule_job *job = &run->base.job;

	run->place = state->running_count++;
	state->running[run->place] = (struct running){
		.run = run,
		.rigid = job->least == job->most || !state->env->policy->stretch,
	};
	state->needs += job->least;
	state->aged += job->waited_s >= SCHEDULE_AGE_S ? job->least : 0;
}

static void leave_running(struct state *state, const struct run *run)
{
	const struct schedule_job *job = &run->base.job;
	const struct running *last = &state->running[--state->running_count];

	last->run->place = run->place;
	state->running[run->place] = *last;
	state->needs -= job->least;
	state->aged -= job->waited_s >= SCHEDULE_AGE_S ? job->least : 0;
}

static void end_runs(struct state *state)
{
	for (size_t i = 0; i < state->running_count;) {
		struct run *run = state->running[i].run;

		if (state->running[i].ends > state->now) {
			i++;
			continue;
		}
		state->out->took_s[run - state->runs] =
			state->running[i].ends - run->base.job.submitted;
		state->ended++;
		drop_slots(state, run, run->base.job.now);
		tell(state, run);
		leave_running(state, run);
	}
}

static void pause_run(struct state *state, struct run *run)
{
	drop_slots(state, run, run->base.job.now);
	tell(state, run);
	leave_running(state, run);
	backlog_add(&state->backlog, &run->base, state->now);
	state->out->pauses++;
}

static void start_run(struct state *state, struct run *run, size_t slots)
{
	double waited = state->now - run->base.since;

	backlog_remove(&state->backlog, &run->base);
	run->base.job.waited_s = waited;
	run->base.since = run->updated = state->now;
	run->debt_s = run->base.job.service_s > 0 ? state->env->pause_s : 0;
	state->out->waited_s[run - state->runs] += waited;
	if (waited >= SCHEDULE_AGE_S)
		state->turn_ends = state->now + SCHEDULE_TURN_S;
	join_running(state, run);
	add_slots(state, run, slots);
	set_end(state, run);
	tell(state, run);
}

static void set_costs(struct state *state)
{
	for (size_t i = 0; i < state->loans.most; i++)
		state->loans.hosts[i].cost = 0;
	for (size_t i = 0; i < state->running_count; i++) {
		const struct run *run = state->running[i].run;
		size_t each = state->loans.each, own = (own_slots(run) + each - 1) / each;

		loans_charge(&state->loans, &run->share, run->base.job.now - run->base.job.least,
			     own);
	}
}

static void return_host(struct state *state)
{
	size_t host;

	for (size_t i = 0; i < state->running_count; i++)
		refresh(state, state->running[i].run);
	set_costs(state);
	host = loans_cheapest(&state->loans);
	for (size_t i = state->running_count; i-- > 0;) {
		struct run *run = state->running[i].run;
		size_t lost = loans_leave(&state->loans, &run->share, host);

		run->base.job.now -= lost;
		if (run->base.job.now < run->base.job.least) {
			pause_run(state, run);
		} else if (lost) {
			cost_pause(state, run);
		}
	}
	loans_shrink(&state->loans, host);
	state->out->returned++;
}

/* Slots that owners take back are missing until the next decision. */
static void adjust_hosts(struct state *state)
{
	const struct replay_env *env = state->env;
	size_t goal = state->loans.most ? capacity_lent(&env->loans, state->now) : 0;

	state->own = env->slots - capacity_away(env->owned, env->owned_count, state->now);
	while (state->loans.count < goal)
		loans_grow(&state->loans);
	while (state->loans.count > goal)
		return_host(state);
}

static bool is_before(const struct running *running, double rank, const struct run *run)
{
	return running->rank < rank || (running->rank == rank && running->run < run);
}

/* Updates the running jobs and keeps them in the policy's order, which changes little. This speeds
 * up the scheduler's sort. */
static void sort_running(struct state *state)
{
	for (size_t i = 0; i < state->running_count; i++) {
		struct running moved = state->running[i];
		struct run *run = moved.run;
		size_t at = i;

		refresh(state, run);
		moved.rank = order_rank(state->env->policy, &run->base.job);
		for (; at > 0; at--) {
			if (is_before(&state->running[at - 1], moved.rank, run))
				break;
			state->running[at] = state->running[at - 1];
			state->running[at].run->place = at;
		}
		state->running[at] = moved;
		run->place = at;
	}
}

/* Number of running jobs that keep their slots if they are rigid: all, or, in the policy's order,
 * those before the first that waits. */
static size_t count_kept(struct state *state, bool aged)
{
	const struct backlog *backlog = &state->backlog;
	const struct schedule_policy *policy = state->env->policy;
	const struct run *first;
	size_t count = 0;
	double rank;

	if (policy->pauses ? !state->loans.most && state->needs + backlog->needs <= state->own
			   : state->own_used <= state->own)
		return state->running_count;
	if (backlog->head == backlog->end)
		return 0;
	sort_running(state);
	if (aged || state->loans.most || state->own_used > state->own ||
	    state->now < state->turn_ends)
		return 0;
	first = (const struct run *)backlog->line[backlog->head];
	rank = order_rank(policy, &first->base.job);
	while (count < state->running_count && is_before(&state->running[count], rank, first))
		count++;
	return count;
}

/* Lists the jobs that the scheduler has to see: those that run, then those that wait. Returns their
 * number. */
static size_t list_jobs(struct state *state, size_t slots)
{
	struct backlog_job **waiting = state->who + state->running_count;
	size_t count = backlog_view(&state->backlog, waiting, slots, state->now);
	size_t kept = count_kept(state, count && state->now - waiting[0]->since >= SCHEDULE_AGE_S);

	state->listed = 0;
	for (size_t i = 0; i < state->running_count; i++) {
		if (i < kept && state->running[i].rigid)
			continue;
		refresh(state, state->running[i].run);
		state->who[state->listed++] = &state->running[i].run->base;
	}
	memmove(state->who + state->listed, waiting, count * sizeof(*waiting));
	return state->listed + count;
}

/* Jobs as the scheduler sees them, and the slots of all others. */
static void gather(struct state *state, struct schedule_env *env)
{
	size_t lent = state->loans.count * state->loans.each;
	size_t slots = env->slots + lent;

	if (!env->policy->pauses)
		slots -= numbers_min(slots, state->needs);
	env->job_count = list_jobs(state, slots);
	env->taken = (struct schedule_taken){ .own = state->own_used,
					      .lent = lent - state->loans.free,
					      .aged = state->aged };
	for (size_t i = 0; i < env->job_count; i++) {
		struct schedule_job *job = &state->jobs[i];

		*job = state->who[i]->job;
		if (i >= state->listed) {
			job->waited_s = state->now - state->who[i]->since;
			continue;
		}
		job->trained_s = state->now - state->who[i]->since;
		job->lent = ((const struct run *)state->who[i])->share.slots;
		env->taken.own -= job->now - job->lent;
		env->taken.lent -= job->lent;
		env->taken.aged -= job->waited_s >= SCHEDULE_AGE_S ? job->least : 0;
	}
}

static void resize_run(struct state *state, struct run *run, size_t slots)
{
	if (slots < run->base.job.now)
		drop_slots(state, run, run->base.job.now - slots);
	else
		add_slots(state, run, slots - run->base.job.now);
	cost_pause(state, run);
}

/* Frees slots before allocating any, and serves jobs that cannot roam first. */
static void apply(struct state *state, size_t count)
{
	for (size_t i = state->listed; i-- > 0;) {
		struct run *run = (struct run *)state->who[i];

		if (!state->slots[i])
			pause_run(state, run);
		else if (state->slots[i] < state->jobs[i].now)
			resize_run(state, run, state->slots[i]);
	}
	free_own(state, 0);
	for (int roams = 0; roams < 2; roams++) {
		for (size_t i = 0; i < count; i++) {
			struct run *run = (struct run *)state->who[i];

			if (state->jobs[i].roams != roams || state->slots[i] <= state->jobs[i].now)
				continue;
			if (i < state->listed)
				resize_run(state, run, state->slots[i]);
			else
				start_run(state, run, state->slots[i]);
		}
	}
}

/* Without jobs that wait, only jobs that stretch can change. */
static bool must_decide(const struct state *state)
{
	return state->backlog.end > state->backlog.head || state->own_used > state->own ||
	       (state->env->policy->stretch && state->stretches && state->now >= state->grows);
}

/* Returns the number of jobs that run or may start. */
static size_t decide(struct state *state)
{
	const struct replay_env *env = state->env;
	struct schedule_env now = { .jobs = state->jobs,
				    .slots = state->own,
				    .lent = state->loans.count * state->loans.each,
				    .pause_s = env->pause_s,
				    .steady = state->now < state->grows,
				    .policy = env->policy };
	size_t count;

	gather(state, &now);
	count = state->running_count + now.job_count - state->listed;
	if (schedule(state->slots, &now) || state->own_used > state->own)
		apply(state, now.job_count);
	if (!now.steady)
		state->grows = state->now + env->policy->period_s;
	return count;
}

/* Adds the interval from now to `until` to the utilisation and the curves. */
static void draw(struct state *state, double until)
{
	double first = state->env->jobs[0].submitted, each = state->out->points_s;
	double from = state->now, waiting = (double)(state->backlog.end - state->backlog.head);
	size_t lent = state->loans.count * state->loans.each, slots = state->own + lent;
	double busy = (double)(state->own_used + lent - state->loans.free);

	until = fmin(until, state->last_came);
	state->service_s += fmax(0, until - from) * (double)slots;
	state->used_s += fmax(0, until - from) * busy;
	while (from < until) {
		size_t point = (size_t)((from - first) / each);
		double end = fmin(until, first + (double)(point + 1) * each);

		if (point >= REPLAY_POINTS || end <= from)
			break;
		state->out->waiting[point] += waiting * (end - from) / each;
		state->out->busy[point] += busy * (end - from) / each;
		from = end;
	}
}

/* Time of the next decision, after one on `count` jobs. */
static double next_time(const struct state *state, size_t count)
{
	const struct replay_env *env = state->env;
	bool turns = env->policy->pauses && state->backlog.end > state->backlog.head;
	double next = INFINITY;

	if (state->come < env->job_count)
		next = env->jobs[state->come].submitted;
	for (size_t i = 0; i < state->running_count; i++)
		next = state->running[i].ends < next ? state->running[i].ends : next;
	if (turns || state->loans.most || env->owned_count ||
	    (env->policy->period_s > 0 && state->running_count))
		next = fmin(next, state->tick);
	if (count > CROWD)
		next = fmax(next, state->now + (double)(count - CROWD) / 100);
	return next;
}

static void open_state(struct state *state, struct replay *out, const struct replay_env *env)
{
	size_t count = env->job_count;

	*state = (struct state){ .env = env, .out = out, .own = env->slots };
	*out = (struct replay){ 0 };
	out->waited_s = xcalloc(count, sizeof(*out->waited_s));
	out->took_s = xcalloc(count, sizeof(*out->took_s));
	state->runs = xcalloc(count, sizeof(*state->runs));
	state->running = xcalloc(count, sizeof(*state->running));
	state->jobs = xcalloc(count, sizeof(*state->jobs));
	state->who = xcalloc(count, sizeof(*state->who));
	state->slots = xcalloc(count, sizeof(*state->slots));
	state->backlog.policy = env->policy;
	if (env->policy->borrows)
		loans_init(&state->loans, env->loans.hosts, env->loans.each);
	for (size_t i = 0; i < count; i++) {
		const struct replay_job *job = &env->jobs[i];

		state->stretches |= job->most > job->least;
		state->runs[i].base.job = (struct schedule_job){
			.submitted = job->submitted,
			.steps_left = job->seconds / env->step_s[job->slots],
			.least = job->least,
			.most = job->most,
			.step_s = env->step_s,
			.roams = job->roams,
		};
	}
}

static void close_state(struct state *state)
{
	for (size_t i = 0; i < state->env->job_count; i++)
		free(state->runs[i].share.parts);
	free(state->runs);
	free(state->running);
	free(state->jobs);
	free(state->who);
	free(state->slots);
	backlog_release(&state->backlog);
	loans_release(&state->loans);
}

void replay_run(struct replay *out, const struct replay_env *env)
{
	struct state state;

	open_state(&state, out, env);
	if (env->job_count) {
		state.now = env->jobs[0].submitted;
		state.last_came = env->jobs[env->job_count - 1].submitted;
		out->points_s = fmax(1, state.last_came - state.now) / REPLAY_POINTS;
	}
	while (state.ended < env->job_count) {
		double next;

		end_runs(&state);
		for (; state.come < env->job_count && env->jobs[state.come].submitted <= state.now;
		     state.come++)
			backlog_add(&state.backlog, &state.runs[state.come].base,
				    env->jobs[state.come].submitted);
		if ((state.loans.most || env->owned_count) && state.now >= state.tick)
			adjust_hosts(&state);
		if (state.now >= state.tick)
			state.tick = state.now + TICK_S;
		next = next_time(&state, must_decide(&state) ? decide(&state) : 0);
		draw(&state, next);
		state.now = next;
	}
	out->used = state.service_s > 0 ? state.used_s / state.service_s : 0;
	out->busy_slots =
		state.used_s > 0 ? state.used_s / (state.last_came - env->jobs[0].submitted) : 0;
	close_state(&state);
}

void replay_release(struct replay *replay)
{
	free(replay->waited_s);
	free(replay->took_s);
	*replay = (struct replay){ 0 };
}
