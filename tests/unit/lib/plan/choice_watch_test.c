/* Simulated --auto runs on random networks, with noisy timings, restarts and scarce memory. */
/* tags: quick */
#include "tests/support/unit.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/draw.h"
#include "lib/plan/choice_watch.h"
#include "tests/support/factors.h"
#include "tests/support/rack_links.h"

enum { MOST = 8, INTERVAL = 8, STEPS = 2400, SEEDS = 150 };
#define MBIT 125e3

struct run {
	uint64_t seed, draws, step;
	struct links links, truth;
	int host_of[MOST];
	double compute_s; /* of a whole batch */
	double noise;	  /* 1: steps vary by 30 %, with bursts, and predictions are off by 4 */
	double extra_s;	  /* wait in each step, until the next change */
	double factor;	  /* multiplies the step factor, likewise */
	double pause_s;	  /* for an evaluation after each interval */
	struct choice_env env;
	struct choice_watch *watch;
	struct choice current;
	int changes, restarts;
};

static double log_uniform(uint64_t seed, uint64_t stream, double least, double most)
{
	const struct draw draw = { .seed = seed, .stream = stream };

	return least * pow(most / least, (double)draw_below(&draw, 0, 1001) / 1000);
}

static double between(struct run *run, double least, double most)
{
	return log_uniform(run->seed, run->draws++, least, most);
}

static double jitter(struct run *run, double least, double most)
{
	return pow(between(run, least, most), run->noise);
}

/* The lasting error of the predictions for the current setting. */
static double bias(const struct run *run, double ratio)
{
	uint64_t hash = (uint64_t)(100 * ratio);

	for (const char *at = run->current.settings; *at; at++)
		hash = 31 * hash + (uint64_t)*at;
	return pow(log_uniform(run->seed, hash, 1 / ratio, ratio), run->noise);
}

static void restart(struct run *run, struct choice *next)
{
	struct choice planned = *next;

	run->env.world = 0;
	for (int rank = 0; rank < planned.world; rank++)
		if (planned.keeps[rank])
			run->host_of[run->env.world++] = run->host_of[rank];
	choice_watch_free(run->watch);
	run->watch = choice_watch_new(&run->env, &planned);
	assert_int_equal(choice_watch_judge(run->watch, run->step, next), CHOICE_SWITCH);
	assert_string_equal(next->settings, planned.settings);
	assert_int_equal(next->world, run->env.world);
	choice_release(&planned);
	run->restarts++;
}

static void judge(struct run *run)
{
	struct choice next;
	enum choice_action action = choice_watch_judge(run->watch, run->step, &next);

	if (action == CHOICE_MEASURE) {
		for (size_t i = 0; i < run->links.segment_count; i++)
			run->links.segments[i].bytes_per_s =
				run->truth.segments[i].bytes_per_s * jitter(run, 0.7, 1.2);
		choice_watch_measured(run->watch);
		action = choice_watch_judge(run->watch, run->step, &next);
	}
	if (action != CHOICE_SWITCH)
		return;
	if (next.keeps)
		restart(run, &next);
	run->changes += run->step > 0;
	choice_release(&run->current);
	run->current = next;
	run->extra_s = 0;
	run->factor = 1;
}

static void report_interval(struct run *run)
{
	const struct choice *current = &run->current;
	double slower = bias(run, 4) * jitter(run, 0.9, 1.3), longest_s = 0;
	bool is_burst = run->noise > 0 && run->step % 500 > 400;
	double outlier = is_burst || jitter(run, 1, 2) > 1.95 ? 3 : 1;
	struct choice_report reports[MOST] = { 0 };

	for (int rank = 0; rank < run->env.world; rank++) {
		double share = current->shares
				       ? (double)current->shares[rank] / (double)run->env.batch
				       : 1.0 / run->env.world;

		reports[rank].compute_s =
			INTERVAL * run->compute_s * share * outlier * jitter(run, 1, 1.3);
		longest_s = fmax(longest_s, reports[rank].compute_s);
	}
	for (int rank = 0; rank < run->env.world; rank++) {
		reports[rank].steps = INTERVAL;
		reports[rank].step_s =
			longest_s + INTERVAL * (current->wait_s * slower * outlier + run->extra_s);
		reports[rank].comm_s = INTERVAL * (current->comm_s * slower + run->extra_s);
	}
	choice_watch_add(run->watch, reports);
	choice_watch_factor(run->watch, current->prior_factor * run->factor * bias(run, 1.08) *
						jitter(run, 0.95, 1.05));
	for (int step = 0; step < INTERVAL; step++)
		choice_watch_pause(run->watch, step ? 0 : run->pause_s);
}

/* A run on one host makes no decisions. */
static void train(struct run *run, uint64_t until)
{
	if (run->step == 0)
		judge(run);
	while (run->step < until && run->env.world > 1) {
		report_interval(run);
		run->step += INTERVAL;
		judge(run);
	}
}

/* Set links, compute_s and env.bytes first. */
static void begin(struct run *run, double rtt_s)
{
	set_rtt(&run->links, rtt_s);
	links_copy(&run->truth, &run->links);
	for (int rank = 0; rank < MOST; rank++)
		run->host_of[rank] = rank;
	run->env.links = &run->links;
	run->env.host_of = run->host_of;
	run->env.world = (int)run->links.hosts;
	run->env.bucket_bytes = 1 << 20;
	run->env.batch = 240;
	run->env.steps = STEPS;
	run->env.averages = 1.0 / STEPS;
	run->env.most = CHOICE_SPARSE;
	run->env.measured = true;
	set_factors(&run->env, 256);
	run->watch = choice_watch_new(&run->env, NULL);
}

static void begin_random(struct run *run, uint64_t seed)
{
	size_t sizes[] = { 2 + seed % 3, 1 + seed / 3 % 4 };
	double rate;

	*run = (struct run){ .seed = seed, .noise = 1 };
	rate = between(run, 10, 10000) * MBIT;
	run->links = racks_of(sizes, 2, rate, seed % 2 ? rate * between(run, 0.01, 1) : 0);
	run->compute_s = between(run, 0.05, 5);
	run->env.bytes = between(run, 1e6, 1e8);
	run->env.adam = seed % 5 > 1;
	run->env.fewest = seed % 7 > 2;
	begin(run, between(run, 1e-4, 0.2));
}

/* Four hosts with 100 ms of computation and a megabyte of parameters, without noise. */
static void begin_flat(struct run *run, double rate, double rtt_s)
{
	size_t hosts = 4;

	run->links = racks_of(&hosts, 1, rate, 0);
	run->compute_s = 0.4;
	run->env.bytes = 1e6;
	run->env.adam = true;
	begin(run, rtt_s);
}

static void end(struct run *run)
{
	choice_watch_free(run->watch);
	choice_release(&run->current);
	links_release(&run->links);
	links_release(&run->truth);
}

static void a_steady_network_has_at_most_three_changes(void **state)
{
	int restarts = 0;

	(void)state;
	for (uint64_t seed = 0; seed < SEEDS; seed++) {
		struct run run;

		begin_random(&run, seed);
		train(&run, STEPS);
		if (run.changes > 3 || (run.restarts > 1 && run.env.world > 1))
			fail_msg("seed %d: %d changes, %d restarts", (int)seed, run.changes,
				 run.restarts);
		restarts += run.restarts;
		end(&run);
	}
	assert_true(restarts > 0);
}

/* Links collapse under summed gradients, and otherwise the quality does. */
static void a_settled_run_reacts_to_new_conditions(void **state)
{
	int settled = 0;

	(void)state;
	for (uint64_t seed = 0; seed < SEEDS; seed++) {
		struct run run;
		int before;

		begin_random(&run, seed);
		train(&run, STEPS / 2);
		before = run.changes;
		settled += before == 3;
		if (run.current.level > CHOICE_QUANTISED) {
			run.factor = 1000;
		} else {
			for (size_t i = 0; i < run.truth.segment_count; i++)
				run.truth.segments[i].bytes_per_s = run.env.bytes / 1e5;
			run.extra_s = 2e5;
		}
		train(&run, STEPS / 2 + 20 * INTERVAL);
		if (run.changes == before && run.env.world > 1)
			fail_msg("seed %d: %s stays", (int)seed, run.current.summary);
		end(&run);
	}
	assert_true(settled > 0);
}

static void a_slow_restart_keeps_the_hosts_but_not_the_setting(void **state)
{
	struct run quick = { .env = { .fewest = 1, .restart_s = 1 } };
	struct run slow = { .env = { .fewest = 1, .restart_s = 1e6 } };

	(void)state;
	begin_flat(&quick, 0.001 * MBIT, 1);
	begin_flat(&slow, 0.001 * MBIT, 1);
	train(&quick, INTERVAL);
	train(&slow, INTERVAL);
	assert_int_equal(quick.restarts, 1);
	assert_int_equal(slow.restarts, 0);
	assert_true(slow.current.level > CHOICE_QUANTISED);
	end(&quick);
	end(&slow);
}

static void weights_stay_equal_if_their_averages_for_evaluations_prove_slow(void **state)
{
	struct run run = { .pause_s = 0.1 };

	(void)state;
	begin_flat(&run, 1000 * MBIT, 1);
	train(&run, 200);
	assert_true(run.current.level > CHOICE_QUANTISED);
	run.pause_s = 10;
	train(&run, 240);
	assert_true(run.current.level <= CHOICE_QUANTISED);
	end(&run);
}

static void check_memory(struct choice_ranks spare, double rate, enum choice_kind kind,
			 const char *expected)
{
	struct run run = { 0 };
	char *warning;

	begin_flat(&run, rate, 1e-3);
	choice_watch_ranks(run.watch, &spare);
	train(&run, INTERVAL);
	warning = choice_watch_warning(run.watch);
	if (expected ? !strstr(warning ? warning : "", expected) : warning != NULL)
		fail_msg("the warning is: %s", warning ? warning : "missing");
	choice_watch_ranks(run.watch, &(struct choice_ranks){ 0 }); /* the setting has taken it */
	train(&run, STEPS / 2);
	assert_int_equal(choice_kind(&run.current), kind);
	assert_null(choice_watch_warning(run.watch));
	free(warning);
	end(&run);
}

static void a_setting_that_does_not_fit_is_excluded_with_one_warning(void **state)
{
	(void)state;
	check_memory((struct choice_ranks){ 32, 0 }, 0.1 * MBIT, CHOICE_WEIGHTS, NULL);
	check_memory((struct choice_ranks){ 11, 4 }, 0.1 * MBIT, CHOICE_GRADIENTS, "host memory");
	check_memory((struct choice_ranks){ 31, 4 }, 0.1 * MBIT, CHOICE_FACTORS, "host memory");
	check_memory((struct choice_ranks){ 12, 4 }, 10 * MBIT, CHOICE_FACTORS, NULL);
	check_memory((struct choice_ranks){ 12, 3 }, 10 * MBIT, CHOICE_GRADIENTS, "GPU memory");
	check_memory((struct choice_ranks){ 0, 0 }, 1000 * MBIT, CHOICE_GRADIENTS, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_steady_network_has_at_most_three_changes),
		cmocka_unit_test(a_settled_run_reacts_to_new_conditions),
		cmocka_unit_test(a_slow_restart_keeps_the_hosts_but_not_the_setting),
		cmocka_unit_test(weights_stay_equal_if_their_averages_for_evaluations_prove_slow),
		cmocka_unit_test(a_setting_that_does_not_fit_is_excluded_with_one_warning),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
