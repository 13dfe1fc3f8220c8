/* Step times of jobs in a queue: measured, planned for the links between the hosts, or guessed; and
 * the slots that the scheduler gives to jobs for them. */
#include "tests/support/unit.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/plan/plan_scaling.h"
#include "lib/queue/decision.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/machines.h"
#include "lib/queue/step_times.h"
#include "tests/support/rack_links.h"

enum { HOSTS = 4 };

static char names[HOSTS][3] = { "h0", "h1", "h2", "h3" };

/* Plans for two racks of two hosts with 10 Gbit/s, where a step of a rank takes 2 s and the
 * parameters have 50 MB. */
static void plan_racks(struct step_times *times, double uplink)
{
	static const int host_of[HOSTS] = { 0, 1, 2, 3 };
	struct links links = racks_of((const size_t[]){ 2, 2 }, 2, 1.25e9, uplink);
	const struct plan_scaling scaling = { .links = &links,
					      .host_of = host_of,
					      .ranks = HOSTS,
					      .bytes = 50e6,
					      .compute_s = 2,
					      .allreduce = true };
	struct error err;

	set_rtt(&links, 1e-4);
	assert_int_equal(step_times_plan(times, &scaling, &err), 0);
	links_release(&links);
}

static void measured_times_win_over_planned_and_those_over_guesses(void **state)
{
	struct step_times times = { 0 };
	double *step_s;

	(void)state;
	plan_racks(&times, 12.5e6);
	assert_string_equal(step_times_source(&times, 2), "guessed"); /* plans have only ratios */
	step_times_note(&times, 1, 3);
	step_times_note(&times, 2, 1.7);
	step_s = step_times_fill(&times, 8);
	assert_true(step_s[1] == 3 && step_s[2] == 1.7);
	assert_string_equal(step_times_source(&times, 2), "measured");
	assert_true(step_s[4] > 1.7); /* the uplink takes longer than two more ranks save */
	assert_string_equal(step_times_source(&times, 4), "planned");
	assert_true(step_s[8] > 0.5 * step_s[4] && step_s[8] < step_s[4]);
	assert_string_equal(step_times_source(&times, 8), "guessed");
	free(step_s);
	step_times_note(&times, 4, 0.9);
	step_s = step_times_fill(&times, 4);
	assert_true(step_s[4] == 0.9);
	free(step_s);
	step_times_release(&times);
}

/* Slots of a long job in the first rack, if another one has a host of the second and one is free.
 */
static size_t long_job_slots(double uplink)
{
	struct machine entries[HOSTS] = { 0 };
	struct queue_host hosts[2][HOSTS] = { 0 };
	struct queue_job jobs[2];
	struct decision_job wanted[2] = { { .steps_left = 9000 }, { .steps_left = 3000 } };
	struct machines machines = { .entries = entries, .count = HOSTS };
	struct job_queue queue = { .jobs = jobs, .count = 2 };
	struct queue_decision decision = { .queue = &queue,
					   .machines = &machines,
					   .jobs = wanted,
					   .count = 2,
					   .pause_s = 2,
					   .usual_s = 600,
					   .now = 100 };
	size_t slots;

	for (size_t i = 0; i < HOSTS; i++) {
		entries[i] = (struct machine){
			.name = names[i], .label = names[i], .slots = 1, .asked = 1
		};
		for (size_t k = 0; k < 2; k++)
			hosts[k][i] = (struct queue_host){ .name = names[i],
							   .machine = names[i],
							   .slots = 1,
							   .has = k ? i == 2 : i < 2 };
	}
	for (unsigned k = 0; k < 2; k++)
		jobs[k] = (struct queue_job){ .id = k + 1,
					      .state = QUEUE_RUNNING,
					      .name = k ? "short" : "long",
					      .hosts = hosts[k],
					      .host_count = HOSTS,
					      .least = 1,
					      .most = HOSTS };
	step_times_note(&wanted[0].times, 2, 1);
	step_times_note(&wanted[1].times, 1, 1);
	if (uplink > 0)
		plan_racks(&wanted[0].times, uplink);
	decide(&decision);
	slots = decision_slots(&decision, 0);
	assert_int_equal(slots + decision_slots(&decision, 1), HOSTS);
	decision_release(&decision);
	step_times_release(&wanted[0].times);
	step_times_release(&wanted[1].times);
	return slots;
}

static void a_thin_uplink_leaves_the_second_rack_to_another_job(void **state)
{
	(void)state;
	assert_int_equal(long_job_slots(0), 3); /* guessed */
	assert_int_equal(long_job_slots(2.5e9), 3);
	assert_int_equal(long_job_slots(12.5e6), 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(measured_times_win_over_planned_and_those_over_guesses),
		cmocka_unit_test(a_thin_uplink_leaves_the_second_rack_to_another_job),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
