/* The recent speed of a run and the warning about slow steps, on a simulated clock. */
#include "tests/support/unit.h"

#include <math.h>
#include <string.h>

#include "lib/plan/plan.h"
#include "lib/protocol/control.h"
#include "lib/rundir/speed.h"
#include "lib/system/log.h"
#include "runtime/transport/queue_delay.h"

enum { WORLD = 4, SAMPLES = 64, BYTES = 1000 };

static const char *const hosts[WORLD] = { "h1", "h2", "h3", "h4" };
static const struct plan plan = {
	.step_s = 0.1, .compute_s = 0.04, .bytes_sent = BYTES, .schedule.phases = 1
};

static struct speed *speed;
static struct control_step reports[WORLD];
static double now;
static int warnings;

static void count_warning(const char *text)
{
	warnings += strstr(text, "times as long") != NULL;
}

static void set_steps(double step_s, uint64_t bytes)
{
	for (int i = 0; i < WORLD; i++)
		reports[i] = (struct control_step){ .step_s = step_s,
						    .compute_s = 0.04,
						    .traffic.payload = bytes };
}

static void begin(const struct plan *predicted)
{
	speed_free(speed);
	speed = speed_new(WORLD, hosts, predicted);
	warnings = 0;
	speed_start(speed, now);
	set_steps(0.1, BYTES);
}

static void train_for(double seconds)
{
	for (double end = now + seconds; now < end;) {
		for (uint32_t i = 0; i < WORLD; i++)
			speed_add(speed, i, &reports[i]);
		now += reports[0].step_s;
		speed_step(speed, SAMPLES, now);
	}
}

static void delay(uint32_t from, uint32_t to, double seconds)
{
	reports[to].queued_from = from;
	reports[to].queued_s = seconds;
}

static void assert_warning(const char *part)
{
	assert_non_null(speed_warning(speed));
	if (!strstr(speed_warning(speed), part))
		fail_msg("'%s' lacks '%s'", speed_warning(speed), part);
	assert_int_equal(warnings, 1);
}

static void a_slow_link_is_named_once_and_the_warning_ends_with_it(void **state)
{
	(void)state;
	begin(NULL);
	train_for(60);
	set_steps(1, BYTES);
	delay(1, 2, 0.8);
	train_for(45);
	assert_warning("10.0 times as long as before: the link from 'h2' to 'h3' is slow");
	delay(0, 1, 0.6);
	train_for(600);
	assert_warning("the link of 'h2' is slow");
	delay(0, 3, 0.6);
	train_for(5);
	assert_warning("several links are slow, especially from 'h2' to 'h3'");
	set_steps(0.1, BYTES);
	train_for(10);
	assert_null(speed_warning(speed));
}

static void a_slow_host_is_named_against_the_prediction(void **state)
{
	(void)state;
	begin(&plan);
	set_steps(0.25, BYTES);
	reports[3].compute_s = 0.19;
	delay(1, 2, 0.05);
	train_for(20);
	assert_warning("2.5 times as long as predicted: 'h4' computes slowly");
}

static void no_host_is_blamed_without_evidence(void **state)
{
	(void)state;
	begin(&plan);
	set_steps(0.5, BYTES);
	delay(1, 2, 0.001);
	train_for(20);
	assert_warning("no single host or link is slow");
}

static void a_prediction_without_compute_time_covers_only_communication(void **state)
{
	(void)state;
	begin(&(struct plan){ .step_s = 0.02, .schedule.phases = 1 });
	train_for(60);
	assert_int_equal(warnings, 0);
}

static void warm_up_evaluations_and_checkpoints_raise_no_alarm(void **state)
{
	(void)state;
	begin(&plan);
	set_steps(30, BYTES); /* the first step */
	train_for(1);
	set_steps(0.64, 10 * BYTES); /* a compressor that starts dense */
	train_for(60);
	set_steps(5, BYTES); /* three ranks wait for the evaluations of the fourth */
	reports[3].step_s = 0.1;
	train_for(60);
	set_steps(3, BYTES);
	for (int i = 0; i < 20; i++) {
		speed_exempt(speed);
		train_for(1);
	}
	train_for(1); /* a single slow step */
	set_steps(0.19, BYTES);
	train_for(60);
	assert_int_equal(warnings, 0);
}

static void periodic_averages_raise_no_alarm(void **state)
{
	(void)state;
	begin(NULL);
	for (int round = 0; round < 10; round++) {
		set_steps(0.05, 0);
		train_for(20);
		set_steps(30, BYTES);
		train_for(1);
	}
	assert_int_equal(warnings, 0);
	assert_true(fabs(speed_steps_per_s(speed) / (401 / 50.0) - 1) < 0.01);
}

static void the_speed_is_that_of_recent_steps(void **state)
{
	(void)state;
	begin(NULL);
	assert_true(speed_steps_per_s(speed) == 0);
	train_for(3600);
	assert_true(fabs(speed_steps_per_s(speed) - 10) < 0.01);
	set_steps(1, BYTES);
	train_for(35);
	assert_true(fabs(speed_steps_per_s(speed) - 1) < 0.01);
	assert_true(fabs(speed_samples_per_s(speed) - SAMPLES) < 0.1);
}

static void the_time_left_grows_during_a_stall(void **state)
{
	(void)state;
	begin(NULL);
	assert_true(speed_left_s(speed, 100, now) == 0);
	set_steps(10, BYTES);
	train_for(600);
	assert_true(fabs(speed_left_s(speed, 100, now + 9) - 1000) < 1);
	assert_true(speed_left_s(speed, 100, now + 300) > 5000);
}

static void queueing_delay_excludes_clock_offset_drift_and_distance(void **state)
{
	struct queue_delay *queues = queue_delay_new(WORLD);
	int peer;

	(void)state;
	for (int second = 0; second < 36000; second++) {
		queue_delay_add(queues, 1, 5e5 + second * (1 - 1e-4), second + 0.15);
		queue_delay_add(queues, 2, second, second + 0.001);
	}
	assert_true(queue_delay_take(queues, &peer) < 1e-3);
	queue_delay_add(queues, 2, 36000, 36000.501);
	assert_true(fabs(queue_delay_take(queues, &peer) - 0.5) < 1e-3);
	assert_int_equal(peer, 2);
	assert_true(queue_delay_take(queues, &peer) == 0);
	queue_delay_free(queues);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_slow_link_is_named_once_and_the_warning_ends_with_it),
		cmocka_unit_test(a_slow_host_is_named_against_the_prediction),
		cmocka_unit_test(no_host_is_blamed_without_evidence),
		cmocka_unit_test(a_prediction_without_compute_time_covers_only_communication),
		cmocka_unit_test(warm_up_evaluations_and_checkpoints_raise_no_alarm),
		cmocka_unit_test(periodic_averages_raise_no_alarm),
		cmocka_unit_test(the_speed_is_that_of_recent_steps),
		cmocka_unit_test(the_time_left_grows_during_a_stall),
		cmocka_unit_test(queueing_delay_excludes_clock_offset_drift_and_distance),
	};
	int failed;

	log_also(count_warning);
	failed = cmocka_run_group_tests(tests, NULL, NULL);
	speed_free(speed);
	return failed;
}
