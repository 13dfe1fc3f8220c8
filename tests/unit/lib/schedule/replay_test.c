/* Histories of random jobs under every policy, and the knapsack of free slots. */
#include "tests/support/unit.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/draw.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/schedule/replay.h"
#include "lib/schedule/stretch.h"

#define NOTICED_S 300.0 /* hosts are counted as often */

enum { JOBS = 120, SLOTS = 16, HOSTS = 4, EACH = 4, MOST = 2 * SLOTS, HOUR = 3600 };

static const struct schedule_policy *policy_at(size_t i)
{
	return (const struct schedule_policy *)(const void *)schedule_policies.entries[i];
}

static double part(const struct draw *draw, uint64_t counter)
{
	return (double)(draw_u64(draw, counter) >> 11) * 0x1p-53;
}

/* Times of a step by number of slots: each slot more saves less, unless `uneven`. */
static void draw_steps(double *step_s, size_t most, const struct draw *draw, bool uneven)
{
	double saved = 1;

	step_s[1] = 100;
	for (size_t i = 2; i <= most; i++) {
		saved *= part(draw, i);
		step_s[i] = step_s[i - 1] * (1 - saved / 2);
		if (uneven && i % 2 == 0)
			step_s[i] = step_s[i - 1];
	}
}

/* Follows a history by the changes that the replay tells. */
struct history {
	const struct replay_env *env;
	size_t slots[JOBS], lent[JOBS], own_used, lent_used;
	double waits_since[JOBS], longest_wait_s[JOBS];
};

static void watch(void *arg, double now, size_t job, size_t slots, size_t lent)
{
	struct history *history = arg;
	const struct replay_env *env = history->env;
	const struct replay_job *given = &env->jobs[job];
	size_t own_before = history->own_used, away;

	if (!history->slots[job] && slots)
		history->longest_wait_s[job] =
			fmax(history->longest_wait_s[job], now - history->waits_since[job]);
	if (!slots)
		history->waits_since[job] = now;
	assert_true(!slots || (slots >= given->least && slots <= given->most));
	assert_true(lent <= slots && (!lent || given->roams));
	history->own_used += (slots - lent) - (history->slots[job] - history->lent[job]);
	history->lent_used += lent - history->lent[job];
	history->slots[job] = slots;
	history->lent[job] = lent;
	away = numbers_min(capacity_away(env->owned, env->owned_count, now),
			   capacity_away(env->owned, env->owned_count, now - NOTICED_S));
	assert_true(history->own_used <= env->slots - away || history->own_used < own_before);
	assert_true(history->lent_used <= history->env->loans.hosts * history->env->loans.each);
}

static void replay(struct replay_env *env, struct history *history, struct replay *out)
{
	*history = (struct history){ .env = env };
	for (size_t i = 0; i < env->job_count; i++)
		history->waits_since[i] = env->jobs[i].submitted;
	env->watch = watch;
	env->arg = history;
	replay_run(out, env);
	assert_int_equal(history->own_used + history->lent_used, 0);
}

static void draw_jobs(struct replay_job *jobs, const struct draw *draw)
{
	double now = 0;

	for (size_t i = 0; i < JOBS; i++) {
		size_t slots =
			1 + (size_t)draw_below(draw, 8 * i, 4) * draw_below(draw, 8 * i + 1, 5);

		now += part(draw, 8 * i + 2) < 0.3 ? 0 : 2 * HOUR * part(draw, 8 * i + 3);
		jobs[i] = (struct replay_job){
			.submitted = now,
			.seconds = 20 * HOUR * pow(part(draw, 8 * i + 4), 4),
			.slots = slots,
			.least = 1 + (size_t)draw_below(draw, 8 * i + 5, slots),
			.most = slots + (size_t)draw_below(draw, 8 * i + 6, SLOTS - slots + 1),
			.roams = part(draw, 8 * i + 7) < 0.5,
		};
		if (i % 7 == 0)
			jobs[i].seconds = 0;
	}
}

static void no_slot_is_given_twice_and_every_job_ends(void **state)
{
	struct replay_job jobs[JOBS];
	struct history *history = xcalloc(1, sizeof(*history));
	const struct capacity_owned owned = { { .from = 19 * 60, .until = 8 * 60 }, SLOTS / 2 };
	double step_s[MOST + 1];

	(void)state;
	for (uint64_t seed = 0; seed < 40; seed += SPACING) {
		const struct draw draw = { seed, 1 }, steps = { seed, 2 };
		struct replay_env env = { .jobs = jobs,
					  .job_count = JOBS,
					  .slots = SLOTS,
					  .owned = &owned,
					  .owned_count = seed / SPACING % 2,
					  .loans = { HOSTS, EACH, .low = 0, .high = 1 },
					  .step_s = step_s,
					  .pause_s = 10 };

		draw_jobs(jobs, &draw);
		draw_steps(step_s, MOST, &steps, seed % 2);
		for (size_t p = 0; schedule_policies.entries[p]; p++) {
			struct replay out;

			env.policy = policy_at(p);
			replay(&env, history, &out);
			for (size_t i = 0; i < JOBS; i++) {
				double least_s = jobs[i].seconds * step_s[jobs[i].most] /
						 step_s[jobs[i].slots];

				assert_true(out.took_s[i] >= out.waited_s[i] + least_s - 1e-3);
			}
			replay_release(&out);
		}
	}
	free(history);
}

/* Short jobs come for four days, as many as the slots can do, and with them one that needs all
 * slots. */
static void no_job_starves(void **state)
{
	enum { LARGE = 3 };
	const struct draw draw = { 5, 1 };
	struct replay_job jobs[JOBS];
	struct history *history = xcalloc(1, sizeof(*history));
	double step_s[] = { NAN, 1, 0.5 };

	(void)state;
	for (size_t i = 0; i < JOBS; i++)
		jobs[i] = (struct replay_job){ .submitted = 96.0 * HOUR * (double)i / JOBS,
					       .seconds = HOUR * (1 + part(&draw, i)),
					       .slots = 1,
					       .least = 1,
					       .most = 1 };
	jobs[LARGE].seconds = 30 * HOUR;
	jobs[LARGE].slots = jobs[LARGE].least = jobs[LARGE].most = 2;
	for (size_t p = 0; schedule_policies.entries[p]; p++) {
		struct replay_env env = { .jobs = jobs,
					  .job_count = JOBS,
					  .slots = 2,
					  .step_s = step_s,
					  .policy = policy_at(p) };
		struct replay out;

		replay(&env, history, &out);
		/* Its age, a tick, and until the jobs that run end. */
		if (policy_at(p)->passes)
			assert_true(history->longest_wait_s[LARGE] <=
				    SCHEDULE_AGE_S + 300 + 2 * HOUR);
		replay_release(&out);
	}
	free(history);
}

static double saved(const struct schedule_env *env, const size_t *slots)
{
	double sum = 0;

	for (size_t i = 0; i < env->job_count; i++)
		sum += stretch_saves(&env->jobs[i], env->jobs[i].least, slots[i]);
	return sum;
}

/* Returns the part of the savings that greedy growth misses. */
static double gap_of(uint64_t seed, bool uneven)
{
	enum { COUNT = 12, LARGEST = 8 };
	const struct draw draw = { seed, 3 };
	struct schedule_job jobs[COUNT];
	size_t greedy[COUNT], exact[COUNT];
	double step_s[COUNT][LARGEST + 1];
	struct schedule_env env = { .jobs = jobs, .job_count = COUNT };
	struct schedule_room room;

	for (size_t i = 0; i < COUNT; i++) {
		const struct draw steps = { seed, 4 + i };

		draw_steps(step_s[i], LARGEST, &steps, uneven);
		jobs[i] = (struct schedule_job){ .steps_left = 1000 * part(&draw, i),
						 .least = 1 + (size_t)draw_below(&draw, 50 + i, 3),
						 .most = LARGEST,
						 .step_s = step_s[i],
						 .roams = draw_below(&draw, 100 + i, 2) };
		greedy[i] = exact[i] = jobs[i].least;
	}
	room.own = (size_t)draw_below(&draw, 200, 20);
	room.all = room.own + (size_t)draw_below(&draw, 201, 20);
	stretch_greedily(greedy, &env, room);
	stretch_exactly(exact, &env, room);
	return 1 - (saved(&env, greedy) + 1e-12) / (saved(&env, exact) + 1e-12);
}

static void greedy_growth_is_the_exact_knapsack(void **state)
{
	double worst = 0, sum = 0;

	(void)state;
	for (uint64_t seed = 0; seed < 1000; seed += SPACING) {
		double gap = gap_of(seed, true);

		assert_true(fabs(gap_of(seed, false)) < 1e-9);
		assert_true(gap > -1e-9);
		worst = fmax(worst, gap);
		sum += gap * SPACING;
	}
	/* The last slot can be misplaced if two slots save more than one each: by 15 % of what is
	 * saved at worst, by 0.2 % on average. */
	assert_true(worst < 0.2 && sum / 1000 < 0.01);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(no_slot_is_given_twice_and_every_job_ends),
		cmocka_unit_test(no_job_starves),
		cmocka_unit_test(greedy_growth_is_the_exact_knapsack),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
