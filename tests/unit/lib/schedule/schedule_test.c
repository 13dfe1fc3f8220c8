/* Decisions of the scheduler on small clusters. */
#include "tests/support/unit.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/schedule/capacity.h"
#include "lib/schedule/schedule.h"

enum { HOUR = 3600 };

static const double linear[] = { NAN, 8, 4, 8 / 3.0, 2, 8 / 5.0, 8 / 6.0, 8 / 7.0, 1 };

static const struct schedule_policy *policy_named(const char *name)
{
	return (const struct schedule_policy *)(const void *)registry_find(&schedule_policies,
									   name);
}

static void assert_slots(const struct schedule_env *env, const size_t *expected)
{
	size_t *slots = xcalloc(env->job_count, sizeof(*slots));

	schedule(slots, env);
	for (size_t i = 0; i < env->job_count; i++)
		if (slots[i] != expected[i])
			fail_msg("job %zu has %zu slots, not %zu", i, slots[i], expected[i]);
	free(slots);
}

static void assert_reason(const struct schedule_env *env, size_t job, const char *expected)
{
	size_t *slots = xcalloc(env->job_count, sizeof(*slots));
	char *reason;

	schedule(slots, env);
	reason = schedule_reason(slots, env, job);
	assert_string_equal(reason, expected);
	free(reason);
	free(slots);
}

static void who_has_had_least_goes_first(void **state)
{
	const struct schedule_job jobs[] = {
		{ .name = "old",
		  .submitted = 0,
		  .service_s = 5 * HOUR,
		  .least = 4,
		  .most = 4,
		  .now = 4 },
		{ .name = "new", .id = 2, .submitted = 9, .service_s = 0, .least = 4, .most = 4 },
	};
	const struct schedule_env env = { .jobs = jobs, .job_count = 2, .slots = 7 };

	(void)state;
	assert_slots(&env, (const size_t[]){ 0, 4 });
	assert_reason(&env, 0,
		      "needs 4 slots, but only 3 are free; job 2 (new) has used less slot time");
}

static void free_slots_go_where_they_save_most(void **state)
{
	const struct schedule_job jobs[] = {
		{ .submitted = 0, .steps_left = 100, .least = 1, .most = 8, .step_s = linear },
		{ .submitted = 1, .steps_left = 900, .least = 1, .most = 8, .step_s = linear },
		{ .submitted = 2, .steps_left = NAN, .least = 1, .most = 8, .step_s = linear },
	};
	struct schedule_env env = { .jobs = jobs, .job_count = 3, .slots = 6, .pause_s = 10 };

	(void)state;
	assert_slots(&env, (const size_t[]){ 1, 4, 1 });
	assert_reason(&env, 1, "ends 1h30m sooner on 4 slots than on 1");
	env.slots = 7;
	assert_slots(&env, (const size_t[]){ 2, 4, 1 });
	env.pause_s = 1e4;
	assert_slots(&env, (const size_t[]){ 1, 1, 1 });
}

static void a_first_job_that_does_not_fit_blocks_a_plain_queue(void **state)
{
	const struct schedule_job jobs[] = {
		{ .submitted = 0, .service_s = HOUR, .least = 2, .most = 2, .now = 2 },
		{ .submitted = 1, .least = 9, .most = 9 },
		{ .submitted = 2, .least = 3, .most = 3 },
		{ .submitted = 3, .least = 1, .most = 1 },
	};
	struct schedule_env env = {
		.jobs = jobs, .job_count = 4, .slots = 4, .policy = policy_named("fifo")
	};

	(void)state;
	assert_slots(&env, (const size_t[]){ 2, 0, 0, 0 });
	assert_reason(&env, 1, "needs 9 slots, but the hosts have only 4");
	env.policy = policy_named("sjf");
	assert_slots(&env, (const size_t[]){ 2, 0, 0, 1 });
}

static void aryl_starts_the_shortest_job_before_it_grows_any(void **state)
{
	static const double step_s[] = { 0, 1, 0.5 };
	const struct schedule_job jobs[] = {
		{ .submitted = 0, .steps_left = NAN, .least = 2, .most = 2 },
		{ .submitted = 1, .steps_left = 9000, .least = 2, .most = 2, .step_s = step_s },
		{ .submitted = 2, .steps_left = 1000, .least = 1, .most = 2, .step_s = step_s },
	};
	struct schedule_env env = {
		.jobs = jobs, .job_count = 3, .slots = 2, .policy = policy_named("aryl")
	};

	(void)state;
	assert_slots(&env, (const size_t[]){ 0, 0, 2 });
	env.slots = 3;
	assert_slots(&env, (const size_t[]){ 0, 2, 1 });
	env.policy = policy_named("aryl_fifo");
	assert_slots(&env, (const size_t[]){ 2, 0, 0 });
}

static void priority_and_age_go_before_every_policy(void **state)
{
	const struct schedule_job jobs[] = {
		{ .submitted = 0,
		  .service_s = 9 * HOUR,
		  .waited_s = 8 * HOUR,
		  .least = 2,
		  .most = 2 },
		{ .submitted = 1, .service_s = 9 * HOUR, .least = 2, .most = 2, .top = 1 },
		{ .submitted = 2, .service_s = 0, .least = 2, .most = 2 },
		{ .submitted = 3, .service_s = 0, .least = 2, .most = 2, .held = true },
	};
	struct schedule_env env = { .jobs = jobs, .job_count = 4 };

	(void)state;
	for (size_t i = 0; schedule_policies.entries[i]; i++) {
		env.policy = policy_named(schedule_policies.entries[i]->name);
		env.slots = 2;
		assert_slots(&env, (const size_t[]){ 0, 2, 0, 0 });
		env.slots = 4;
		assert_slots(&env, (const size_t[]){ 2, 2, 0, 0 });
		env.slots = 8;
		assert_slots(&env, (const size_t[]){ 2, 2, 2, 0 });
	}
}

static void hosts_are_lent_within_their_hours_even_across_midnight(void **state)
{
	const struct capacity_loans day = { .hosts = 3, .from_h = 9, .to_h = 17 };
	const struct capacity_loans night = { .hosts = 3, .from_h = 17, .to_h = 9 };

	(void)state;
	for (int hour = 0; hour < 48; hour++) {
		size_t by_day = hour % 24 >= 9 && hour % 24 < 17 ? 3 : 0;

		assert_int_equal(capacity_lent(&day, hour * HOUR), by_day);
		assert_int_equal(capacity_lent(&night, hour * HOUR), 3 - by_day);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(who_has_had_least_goes_first),
		cmocka_unit_test(free_slots_go_where_they_save_most),
		cmocka_unit_test(a_first_job_that_does_not_fit_blocks_a_plain_queue),
		cmocka_unit_test(aryl_starts_the_shortest_job_before_it_grows_any),
		cmocka_unit_test(priority_and_age_go_before_every_policy),
		cmocka_unit_test(hosts_are_lent_within_their_hours_even_across_midnight),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
