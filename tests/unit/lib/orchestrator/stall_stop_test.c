/* The grace period of a stop during a save. */
#include "tests/support/unit.h"

#include <math.h>
#include <signal.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/stall.h"
#include "lib/orchestrator/supervise_env.h"
#include "lib/rundir/programs.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

static struct channel channel;
static struct programs programs;
static struct supervise run;
static struct watch w;

static int stop_while_writing(void **state)
{
	(void)state;
	buf_release(&channel.out);
	channel = (struct channel){ .beat.writes = true, .last_received = INFINITY };
	run = (struct supervise){ .channels = &channel, .count = 1, .programs = &programs };
	w = (struct watch){ .s = &run, .halt = { .usual_s = 3000, .patient = true } };
	stall_follow_stop(&w);
	w.stop.moved = -INFINITY;
	halt_ask(&w.halt, true, NAN, false);
	return 0;
}

static bool aborts_after(double seconds)
{
	stall_follow_stop(&w);
	w.stop.checked -= seconds;
	w.halt.deadline -= seconds;
	stall_follow_stop(&w);
	return halt_aborts(&w.halt, IGNORE_ERROR);
}

static void only_the_time_between_saves_counts(void **state)
{
	(void)state;
	for (int save = 1; save <= 4; save++) {
		channel.beat.writes = true;
		assert_false(aborts_after(1e5));
		channel.beat.writes = false;
		assert_int_equal(aborts_after(800), save == 4);
		assert_int_equal(w.stop.hurries, save >= 3);
	}
}

static void a_late_heartbeat_does_not_interrupt_a_save(void **state)
{
	(void)state;
	w.stop.wrote = channel.last_received = clock_now() - 100;
	assert_false(stall_follow_stop(&w));
	w.stop.wrote = channel.last_received = clock_now() - 4;
	assert_true(stall_follow_stop(&w));
}

static void an_ended_worker_is_not_saving(void **state)
{
	(void)state;
	channel.ended = true;
	assert_true(aborts_after(3000));
}

static void a_transfer_is_awaited_until_it_stalls(void **state)
{
	(void)state;
	channel.beat.writes = false;
	w.stop.moved = clock_now();
	assert_false(aborts_after(1e5));
	w.stop.moved -= 3000;
	assert_true(aborts_after(3000));
}

static void a_script_that_trains_on_is_not_awaited(void **state)
{
	(void)state;
	run.stepped = INFINITY;
	assert_true(aborts_after(3000));
}

static void sigterm_ends_the_wait_but_an_interrupt_does_not(void **state)
{
	(void)state;
	raise(SIGINT);
	halt_take_signal(&w.halt, true);
	assert_false(aborts_after(1e5));
	raise(SIGTERM);
	halt_take_signal(&w.halt, true);
	assert_true(aborts_after(3000));
}

static void an_explicit_grace_period_is_fixed(void **state)
{
	(void)state;
	halt_ask(&w.halt, true, 9000, false);
	assert_false(aborts_after(4000) || w.stop.hurries);
	assert_true(!aborts_after(1000) && w.stop.hurries);
	assert_true(aborts_after(4000));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(only_the_time_between_saves_counts, stop_while_writing),
		cmocka_unit_test_setup(a_late_heartbeat_does_not_interrupt_a_save,
				       stop_while_writing),
		cmocka_unit_test_setup(an_ended_worker_is_not_saving, stop_while_writing),
		cmocka_unit_test_setup(a_transfer_is_awaited_until_it_stalls, stop_while_writing),
		cmocka_unit_test_setup(a_script_that_trains_on_is_not_awaited, stop_while_writing),
		cmocka_unit_test_setup(sigterm_ends_the_wait_but_an_interrupt_does_not,
				       stop_while_writing),
		cmocka_unit_test_setup(an_explicit_grace_period_is_fixed, stop_while_writing),
	};

	log_level_set(LOG_ERROR);
	stop_install(false);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
