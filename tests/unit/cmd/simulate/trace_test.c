/* The reader of job traces. */
/* tags: quick */
#include "tests/support/unit.h"

#include "cmd/simulate/trace.h"
#include "lib/base/memory.h"
#include "lib/schedule/replay.h"
#include "tests/support/scratch.h"

#define HEADER "timestamp,duration,num_gpus\n"

static struct trace read_trace(const char *text)
{
	struct trace trace;
	struct error err;

	write_text("t.csv", text);
	if (trace_read(&trace, "t.csv", &err) < 0)
		fail_msg("%s", err.text);
	return trace;
}

static void jobs_are_sorted_stably_and_need_slots(void **state)
{
	struct trace trace = read_trace(HEADER "9,1,1\n5,2,2.0\n7,3,0\n\n5,4,3\n");

	(void)state;
	assert_int_equal(trace.count, 3);
	assert_int_equal(trace.without_slots, 1);
	assert_int_equal(trace.unordered, 2);
	assert_int_equal(trace.jobs[0].slots, 2);
	assert_int_equal(trace.jobs[1].slots, 3);
	assert_int_equal(trace.jobs[2].slots, 1);
	trace_release(&trace);
}

static void slurm_records_have_dates_clocks_and_steps(void **state)
{
	struct trace trace =
		read_trace("JobID|Submit|Elapsed|AllocTRES\n"
			   "17|2024-02-29T00:00:01|1-02:03:04|cpu=8,gres/gpu:a100=2,gres/gpu=2\n"
			   "17.batch|2024-02-29T00:00:01|1-02:03:04|gres/gpu=2\n"
			   "18|2024-03-01 00:00:01Z|00:00:30|gres/gpu:a=1,gres/gpu:b=2\n");

	(void)state;
	assert_int_equal(trace.count, 2);
	assert_int_equal(trace.jobs[0].submitted, 1709164801);
	assert_int_equal(trace.jobs[1].submitted - trace.jobs[0].submitted, 86400);
	assert_int_equal(trace.jobs[0].seconds, 93784);
	assert_int_equal(trace.jobs[0].slots, 2);
	assert_int_equal(trace.jobs[1].slots, 3);
	trace_release(&trace);
}

static void an_application_implies_a_duration(void **state)
{
	struct trace trace = read_trace("time,application,num_replicas\n0,bert,4\n");

	(void)state;
	assert_true(trace.by_application);
	assert_int_equal(trace.jobs[0].seconds, 3 * 3600);
	trace_release(&trace);
}

static void invalid_traces_are_refused_with_the_line(void **state)
{
	static const char *const cases[][2] = {
		{ "timestamp,gpus\n", "no duration column; add one named 'duration'" },
		{ HEADER "1,1\n", "t.csv:2: the row has 2 fields, but the header has 3" },
		{ HEADER "2023-02-29,1,1\n", "t.csv:2: invalid timestamp '2023-02-29'" },
		{ HEADER "2023-01-01 01:00 PM,1,1\n", "invalid timestamp" },
		{ HEADER "1700000000000,1,1\n", "use seconds, not milliseconds" },
		{ HEADER "45000.5,1,1\n", "look like spreadsheet day numbers" },
		{ HEADER "1,1,1\n1,-1,1\n", "t.csv:3: the duration '-1' is negative" },
		{ HEADER "1,0:61:00,1\n", "invalid duration '0:61:00'" },
		{ HEADER "1,1,1.5\n", "invalid slot count '1.5'" },
		{ "time,application,gpus\n0,doom,1\n", "unknown application 'doom'" },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct trace trace;
		struct error err;

		write_text("t.csv", cases[i][0]);
		assert_int_equal(trace_read(&trace, "t.csv", &err), -1);
		if (!strstr(err.text, cases[i][1]))
			fail_msg("expected \"%s\", but got: %s", cases[i][1], err.text);
		trace_release(&trace);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(jobs_are_sorted_stably_and_need_slots),
		cmocka_unit_test(slurm_records_have_dates_clocks_and_steps),
		cmocka_unit_test(an_application_implies_a_duration),
		cmocka_unit_test(invalid_traces_are_refused_with_the_line),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
