/* Decisions of a queue, on drawn jobs and machines: no slot is given twice, and no job gets more or
 * less than it can use. */
#include "tests/support/unit.h"

#include <math.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/draw.h"
#include "lib/base/memory.h"
#include "lib/queue/decision.h"
#include "lib/queue/gpus.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/machines.h"
#include "lib/queue/reclaim_cost.h"
#include "lib/schedule/policy.h"

enum { CASES = 3000, MACHINES = 4, JOBS = 6 };

struct drawn {
	struct draw draw;
	uint64_t counter;
	struct machine machines[MACHINES];
	struct queue_host hosts[JOBS][MACHINES];
	struct queue_job jobs[JOBS];
	struct decision_job wanted[JOBS];
};

static char names[MACHINES][2] = { "a", "b", "c", "d" };

static size_t below(struct drawn *drawn, size_t bound)
{
	return (size_t)draw_below(&drawn->draw, drawn->counter++, bound);
}

/* Each job has some of the machines, and slots that nobody else has. */
static void draw_job(struct drawn *drawn, size_t i, size_t *free)
{
	struct queue_job *job = &drawn->jobs[i];
	size_t slots = 0, has = 0;
	bool waits = below(drawn, 2);

	*job = (struct queue_job){ .id = (unsigned)i + 1, .name = "", .hosts = drawn->hosts[i] };
	for (size_t m = 0; m < MACHINES; m++) {
		struct queue_host *host = &drawn->hosts[i][job->host_count];

		if (below(drawn, 3) == 0 && m + 1 < MACHINES)
			continue;
		*host = (struct queue_host){ .name = names[m],
					     .machine = names[m],
					     .slots = 1 + below(drawn, 4) };
		if (!waits)
			host->has =
				below(drawn, 1 + (host->slots < free[m] ? host->slots : free[m]));
		free[m] -= host->has;
		has += host->has;
		slots += host->slots;
		job->host_count++;
	}
	job->state = has ? QUEUE_RUNNING : QUEUE_WAITING;
	job->least = 1 + below(drawn, has ? has : slots);
	job->most = slots;
	job->held = below(drawn, 8) == 0;
	job->service_s = (double)below(drawn, 20000);
	drawn->wanted[i] = (struct decision_job){ .fixed = has && below(drawn, 4) == 0,
						  .steps_left = (double)below(drawn, 1000) };
}

static void check(const struct drawn *drawn, const struct queue_decision *decision)
{
	size_t used[MACHINES] = { 0 };

	for (size_t i = 0; i < JOBS; i++) {
		const struct queue_job *job = &drawn->jobs[i];
		const struct decision_job *wanted = &drawn->wanted[i];
		size_t slots = decision_slots(decision, i);

		for (size_t k = 0; k < job->host_count; k++) {
			used[job->hosts[k].machine[0] - 'a'] += wanted->slots[k];
			assert_true(wanted->slots[k] <= job->hosts[k].slots);
			assert_true(!wanted->fixed || wanted->slots[k] == job->hosts[k].has);
		}
		assert_true(wanted->fixed || slots == 0 ||
			    (!job->held && slots >= job->least && slots <= job->most));
	}
	for (size_t m = 0; m < MACHINES; m++)
		assert_true(used[m] <= drawn->machines[m].slots);
}

static void no_slot_is_given_twice(void **state)
{
	(void)state;
	for (size_t i = 0; i < CASES; i += SPACING) {
		struct drawn drawn = { .draw = { .seed = i } };
		struct machines machines = { .entries = drawn.machines, .count = MACHINES };
		struct job_queue queue = { .jobs = drawn.jobs, .count = JOBS };
		struct queue_decision decision = { .queue = &queue,
						   .machines = &machines,
						   .jobs = drawn.wanted,
						   .count = JOBS,
						   .pause_s = 2,
						   .usual_s = 600,
						   .now = 1e5 };
		size_t free[MACHINES];

		for (size_t m = 0; m < MACHINES; m++) {
			free[m] = 4;
			drawn.machines[m] = (struct machine){ .name = names[m],
							      .label = names[m],
							      .slots = 4,
							      .asked = 1,
							      .loaned = m && below(&drawn, 2) };
		}
		for (size_t k = 0; k < JOBS; k++)
			draw_job(&drawn, k, free);
		decision.policy = (const void *)schedule_policies.entries[below(&drawn, 7)];
		decide(&decision);
		check(&drawn, &decision);
		decision_release(&decision);
	}
}

/* The machines a and b are ours, and c and d are on loan. Each has two slots. */
struct example {
	const char *has; /* a digit for each machine, or '-' if the job cannot use it; NULL: end */
	size_t least, most;
	const char *gets;
	double duration_s, restart_s, step_s[2]; /* step_s: measured on one and two ranks */
	bool fixed, stops;
};

#define JOB(now, min, max, then) .has = now, .least = min, .most = max, .gets = then
#define EXAMPLES(...)		 ((const struct example[]){ __VA_ARGS__, { 0 } })

static struct job_queue queue_of(struct drawn *drawn, const struct example *examples)
{
	size_t i = 0;

	for (; examples[i].has; i++) {
		const struct example *example = &examples[i];
		struct queue_job *job = &drawn->jobs[i];

		*job = (struct queue_job){ .name = "",
					   .hosts = drawn->hosts[i],
					   .least = example->least,
					   .most = example->most,
					   .stops = example->stops,
					   .state = example->stops ? QUEUE_RUNNING : QUEUE_WAITING,
					   .submitted = (double)i };
		for (size_t m = 0; m < MACHINES; m++)
			if (example->has[m] != '-')
				job->hosts[job->host_count++] = (struct queue_host){
					.name = names[m],
					.machine = names[m],
					.slots = 2,
					.has = (size_t)(example->has[m] - '0')
				};
		drawn->wanted[i] = (struct decision_job){ .fixed = example->fixed,
							  .steps_left = NAN,
							  .duration_s = example->duration_s,
							  .restart_s = example->restart_s };
		for (size_t k = 0; k < 2 && example->step_s[k] > 0; k++)
			step_times_note(&drawn->wanted[i].times, k + 1, example->step_s[k]);
	}
	return (struct job_queue){ .jobs = drawn->jobs, .count = i };
}

static void assert_decides(const char *policy, const struct example *examples)
{
	struct drawn drawn = { 0 };
	struct machines machines = { .entries = drawn.machines, .count = MACHINES };
	struct job_queue queue = queue_of(&drawn, examples);
	struct queue_decision decision = { .queue = &queue,
					   .machines = &machines,
					   .jobs = drawn.wanted,
					   .count = queue.count,
					   .pause_s = 2,
					   .usual_s = 600 };

	decision.policy = (const void *)registry_find(&schedule_policies, policy);
	for (size_t m = 0; m < MACHINES; m++)
		drawn.machines[m] = (struct machine){
			.name = names[m], .slots = 2, .asked = 1, .loaned = m >= 2
		};
	decide(&decision);
	for (size_t i = 0; i < queue.count; i++) {
		char gets[] = "----";

		for (size_t k = 0; k < queue.jobs[i].host_count; k++)
			gets[drawn.hosts[i][k].name[0] - 'a'] =
				(char)('0' + drawn.wanted[i].slots[k]);
		assert_string_equal(gets, examples[i].gets);
		step_times_release(&drawn.wanted[i].times);
	}
	decision_release(&decision);
}

static void a_minimum_prefers_own_hosts_and_growth_prefers_loans(void **state)
{
	(void)state;
	assert_decides("least", EXAMPLES({ JOB("0000", 2, 4, "2020") }));
	assert_decides("aryl",
		       EXAMPLES({ JOB("0000", 2, 4, "2020") }, { JOB("0000", 2, 4, "0202") }));
	assert_decides("aryl",
		       EXAMPLES({ JOB("2222", 2, 8, "2022") }, { JOB("0000", 2, 2, "0200") }));
	assert_decides("fifo",
		       EXAMPLES({ JOB("0000", 4, 8, "2200") }, { JOB("0000", 1, 1, "0000") }));
}

static void a_shrinking_job_releases_loans_unless_another_needs_own_hosts(void **state)
{
	(void)state;
	assert_decides("aryl", EXAMPLES({ JOB("1110", 1, 2, "1100") }));
	assert_decides("least", EXAMPLES({ JOB("2222", 1, 5, "2210") }));
	assert_decides("aryl",
		       EXAMPLES({ JOB("2220", 1, 4, "2200") }, { JOB("0002", 2, 4, "0022") }));
	assert_decides("aryl",
		       EXAMPLES({ JOB("212-", 1, 4, "202-") }, { JOB("01--", 1, 2, "02--") }));
}

static void timing_noise_does_not_shrink_a_long_job(void **state)
{
	static const char *const policies[] = { "aryl", "least" };

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(policies); i++) {
		assert_decides(policies[i], EXAMPLES({ JOB("2---", 1, 2, "2---"),
						       .step_s = { 0.96, 1 }, .duration_s = 1e5 }));
		assert_decides(policies[i], EXAMPLES({ JOB("2---", 1, 2, "1---"),
						       .step_s = { 0.85, 1 }, .duration_s = 1e5 }));
		assert_decides(policies[i], EXAMPLES({ JOB("1---", 1, 2, "2---"),
						       .step_s = { 1, 0.98 }, .duration_s = 1e5 }));
	}
}

static void freed_slots_wait_for_the_job_that_preempted(void **state)
{
	(void)state;
	assert_decides("least",
		       EXAMPLES({ JOB("00--", 4, 4, "22--") },
				{ JOB("10--", 1, 1, "00--"), .fixed = true, .stops = true },
				{ JOB("00--", 1, 1, "00--") }));
}

static void others_make_way_for_a_job_that_refuses_loans(void **state)
{
	(void)state;
	assert_decides("aryl",
		       EXAMPLES({ JOB("2200", 2, 4, "0200") }, { JOB("00--", 2, 2, "20--") }));
	assert_decides("aryl",
		       EXAMPLES({ JOB("2200", 4, 4, "2200") }, { JOB("00--", 2, 2, "00--") }));
	assert_decides("least",
		       EXAMPLES({ JOB("2200", 4, 4, "0220") }, { JOB("00--", 2, 2, "20--") }));
}

static void fifo_blocks_where_aryl_backfills(void **state)
{
	(void)state;
	assert_decides("fifo",
		       EXAMPLES({ JOB("20--", 2, 2, "20--"), .fixed = true },
				{ JOB("00--", 4, 4, "00--") }, { JOB("00--", 1, 1, "00--") }));
	assert_decides("aryl",
		       EXAMPLES({ JOB("20--", 2, 2, "20--"), .fixed = true },
				{ JOB("00--", 4, 4, "00--") }, { JOB("00--", 1, 1, "01--") }));
	assert_decides("aryl",
		       EXAMPLES({ JOB("20--", 2, 2, "20--") }, { JOB("0---", 2, 2, "0---") },
				{ JOB("00--", 2, 2, "02--") }));
}

static void aryl_starts_short_jobs_and_grows_long_jobs(void **state)
{
	(void)state;
	assert_decides("aryl", EXAMPLES({ JOB("0---", 2, 2, "0---") },
					{ JOB("0---", 2, 2, "2---"), .duration_s = 60 }));
	assert_decides("aryl", EXAMPLES({ JOB("10--", 1, 4, "10--") },
					{ JOB("01--", 1, 4, "12--"), .duration_s = 1e5 }));
}

static void a_script_without_a_total_follows_its_speed(void **state)
{
	(void)state;
	assert_decides("least", EXAMPLES({ JOB("1---", 1, 2, "2---"), .step_s = { 0.24, 0.14 } }));
	assert_decides("least", EXAMPLES({ JOB("2---", 1, 2, "1---"), .step_s = { 0.24, 0.5 } }));
	assert_decides("aryl", EXAMPLES({ JOB("1---", 1, 2, "1---"), .step_s = { 0.24, 0.14 },
					  .restart_s = 400 }));
}

/* Here b is on loan too. */
static void assert_reclaims(const char *order, double cost_of_b, const struct example *examples)
{
	struct drawn drawn = { 0 };
	struct job_queue queue = queue_of(&drawn, examples);

	for (size_t wanted = 0; wanted <= MACHINES; wanted++) {
		struct reclaim_host hosts[] = { { .machine = "b" },
						{ .machine = "c" },
						{ .machine = "d" } };

		reclaim_choose(&queue, hosts, ARRAY_SIZE(hosts), wanted);
		assert_true(hosts[0].cost == cost_of_b);
		for (size_t i = 0; i < ARRAY_SIZE(hosts); i++)
			assert_int_equal(hosts[order[i] - 'b'].chosen, i < wanted);
	}
}

static void reclaiming_shrinks_first_and_then_preempts_few_jobs(void **state)
{
	(void)state;
	assert_reclaims("dcb", 1, EXAMPLES({ JOB("0100", 1, 1, "") }, { JOB("2020", 2, 4, "") }));
	assert_reclaims("bdc", 0.5, EXAMPLES({ JOB("0101", 2, 2, "") }, { JOB("1010", 2, 2, "") }));
}

static void assert_gpus(const struct job_queue *queue, const struct machine *machine, size_t job,
			size_t ranks, const char *expected)
{
	char *gpus = gpus_choose(queue, machine, &queue->jobs[job], 0, ranks);

	assert_string_equal(gpus, expected);
	free(gpus);
}

static void jobs_on_one_machine_use_different_gpus(void **state)
{
	char one[] = "2,0", allowed[] = "0,3";
	struct queue_host hosts[] = {
		{ .name = names[0], .machine = names[0], .slots = 4, .gpus = one },
		{ .name = names[0], .machine = names[0], .slots = 4 },
		{ .name = names[0], .machine = names[0], .slots = 4, .allowed_gpus = allowed },
	};
	struct queue_job jobs[] = { { .hosts = &hosts[0], .host_count = 1 },
				    { .hosts = &hosts[1], .host_count = 1 },
				    { .hosts = &hosts[2], .host_count = 1 } };
	const struct job_queue queue = { .jobs = jobs, .count = 3 };
	const struct machine machine = { .name = names[0], .gpus = 4, .gpu_users = { 0, 1 } };

	(void)state;
	assert_gpus(&queue, &machine, 0, 1, "2");
	assert_gpus(&queue, &machine, 0, 3, "2,0,3");
	assert_gpus(&queue, &machine, 1, 2, "3,0");
	assert_gpus(&queue, &machine, 2, 3, "3,0");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(no_slot_is_given_twice),
		cmocka_unit_test(a_minimum_prefers_own_hosts_and_growth_prefers_loans),
		cmocka_unit_test(a_shrinking_job_releases_loans_unless_another_needs_own_hosts),
		cmocka_unit_test(timing_noise_does_not_shrink_a_long_job),
		cmocka_unit_test(freed_slots_wait_for_the_job_that_preempted),
		cmocka_unit_test(others_make_way_for_a_job_that_refuses_loans),
		cmocka_unit_test(fifo_blocks_where_aryl_backfills),
		cmocka_unit_test(aryl_starts_short_jobs_and_grows_long_jobs),
		cmocka_unit_test(a_script_without_a_total_follows_its_speed),
		cmocka_unit_test(reclaiming_shrinks_first_and_then_preempts_few_jobs),
		cmocka_unit_test(jobs_on_one_machine_use_different_gpus),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
