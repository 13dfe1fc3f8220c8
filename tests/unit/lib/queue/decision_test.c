/* Decisions of a queue, on drawn jobs and machines: no slot is given twice, and no job gets more or
 * less than it can use. */
#include "tests/support/unit.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/draw.h"
#include "lib/base/memory.h"
#include "lib/queue/decision.h"
#include "lib/queue/gpus.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/machines.h"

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
			drawn.machines[m] = (struct machine){
				.name = names[m], .label = names[m], .slots = 4, .asked = 1
			};
		}
		for (size_t k = 0; k < JOBS; k++)
			draw_job(&drawn, k, free);
		decide(&decision);
		check(&drawn, &decision);
		decision_release(&decision);
	}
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
		cmocka_unit_test(jobs_on_one_machine_use_different_gpus),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
