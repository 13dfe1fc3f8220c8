/* The decision to probe and to take a new plan, on given step times. */
/* tags: quick */
#include "runtime/train/replan_watch.h"

#include "lib/plan/choice_watch.h"
#include "tests/support/unit.h"

enum { LONG = 100000 }; /* remaining steps */

static struct plan plan_with(double comm_s)
{
	return (struct plan){ .step_s = 0.05 + comm_s, .compute_s = 0.05, .comm_s = comm_s };
}

static struct replan_watch new_watch(void)
{
	struct replan_watch watch = { .patience = 50, .probe_s = 10 };
	struct plan plan = plan_with(0.05);

	replan_watch_expect(&watch, &plan);
	return watch;
}

/* Returns the steps until a measurement is due, or LONG. Rank 1 computes for `compute_s`. */
static int steps_until_due(struct replan_watch *watch, double compute_s, double comm_s)
{
	double step_s = compute_s + comm_s;
	struct choice_report reports[] = { { 1, step_s, 0.05, step_s - 0.05 },
					   { 1, step_s, compute_s, comm_s } };
	int steps = 0;

	for (; steps < LONG && !replan_watch_is_due(watch, LONG); steps++)
		replan_watch_add(watch, reports, 2);
	return steps;
}

static void stragglers_cause_no_measurement(void **state)
{
	struct replan_watch watch = new_watch();

	(void)state;
	assert_int_equal(steps_until_due(&watch, 0.05, 0.06), LONG);
	assert_int_equal(steps_until_due(&watch, 2, 0.05), LONG);
}

static void slow_steps_cause_a_measurement_if_enough_remain(void **state)
{
	struct replan_watch watch = new_watch();

	(void)state;
	assert_int_equal(steps_until_due(&watch, 0.05, 0.2), 50);
	assert_false(replan_watch_is_due(&watch, 90));
	assert_true(replan_watch_is_due(&watch, 110));
}

static void waits_that_the_links_do_not_explain_keep_the_plan(void **state)
{
	struct replan_watch watch = new_watch();
	struct plan same = plan_with(0.06), noisy = plan_with(0.1), better = plan_with(0.01);

	(void)state;
	steps_until_due(&watch, 0.05, 0.15);
	assert_false(replan_watch_choose(&watch, &same, &better));
	assert_true(replan_watch_explains(&watch, &noisy));
	watch.load = 8;
	assert_false(replan_watch_explains(&watch, &noisy));
	watch = new_watch();
	steps_until_due(&watch, 0.05, 1);
	assert_false(replan_watch_choose(&watch, &noisy, &better));
}

static void measurements_get_rarer_if_a_new_plan_does_not_help(void **state)
{
	struct replan_watch watch = new_watch();
	struct plan current = plan_with(0.95), next = plan_with(0.1);
	int steps = 0, measurements = 0;

	(void)state;
	for (; steps < 10000; measurements++) {
		steps += steps_until_due(&watch, 0.05, 0.95);
		assert_true(replan_watch_choose(&watch, &current, &next));
		slowdown_measured(&watch.slowdown, 0);
	}
	assert_in_range(measurements, 10, 14);
	watch.measured_step_s = 1;
	assert_int_equal(steps_until_due(&watch, 0.05, 3), 25);
}

static void unavoidable_congestion_is_measured_at_its_start_and_end(void **state)
{
	struct replan_watch watch = new_watch();
	struct plan congested = plan_with(0.4), similar = plan_with(0.38);
	struct plan relieved = plan_with(0.1), best = plan_with(0.05);

	(void)state;
	steps_until_due(&watch, 0.05, 0.4);
	assert_false(replan_watch_choose(&watch, &congested, &similar));
	slowdown_measured(&watch.slowdown, 0);
	assert_int_equal(steps_until_due(&watch, 0.05, 0.4), LONG);
	assert_int_equal(steps_until_due(&watch, 0.05, 0.1), 125);
	assert_false(replan_watch_explains(&watch, &similar));
	assert_true(replan_watch_choose(&watch, &relieved, &best));
}

static void a_run_that_left_a_faster_plan_measures_despite_steady_steps(void **state)
{
	struct replan_watch watch = new_watch();

	(void)state;
	watch.may_return = true;
	slowdown_measured(&watch.slowdown, 19);
	assert_int_equal(steps_until_due(&watch, 0.05, 0.05), 200);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(stragglers_cause_no_measurement),
		cmocka_unit_test(slow_steps_cause_a_measurement_if_enough_remain),
		cmocka_unit_test(waits_that_the_links_do_not_explain_keep_the_plan),
		cmocka_unit_test(measurements_get_rarer_if_a_new_plan_does_not_help),
		cmocka_unit_test(unavoidable_congestion_is_measured_at_its_start_and_end),
		cmocka_unit_test(a_run_that_left_a_faster_plan_measures_despite_steady_steps),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
