/* Simulated --auto runs whose step times and step factors differ from the predictions. */
/* tags: quick */
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/draw.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/plan/choice_methods.h"
#include "lib/plan/choice_watch.h"
#include "tests/support/rack_links.h"

enum { WORLD = 4, INTERVAL = 8, SEEDS = 20 };
#define MBIT 125e3

struct run {
	struct links links;
	struct choice_env env;
	struct choice_watch *watch;
	struct choice current;
	uint64_t step, seed;
	int switches, measurements;
	double compute_s;
	double rate, believed; /* of the links: true, and as the watch knows them */
	double priced;	       /* `believed` when the current choice was made */
	double busy_s,
		lossy_s; /* unpredicted waits: of all choices, and in addition of lossy ones */
	double noise;	 /* of those waits and of measured rates, relative */
	double steps[2], seconds[2]; /* with exact and with lossy settings */
	double factor;		     /* reported for choices whose weights differ; 0: none */
};

static double jitter(const struct run *run, uint64_t i)
{
	const struct draw draw = { .seed = run->seed, .stream = run->step };

	return 1 + run->noise * ((double)draw_below(&draw, i, 1001) / 500 - 1);
}

static void judge(struct run *run)
{
	struct choice next;
	enum choice_action action = choice_watch_judge(run->watch, run->step, &next);

	if (action == CHOICE_MEASURE) {
		run->believed = run->rate * jitter(run, 1);
		for (size_t i = 0; i < run->links.segment_count; i++)
			run->links.segments[i].bytes_per_s = run->believed;
		run->measurements++;
		choice_watch_measured(run->watch);
		action = choice_watch_judge(run->watch, run->step, &next);
	}
	if (action != CHOICE_SWITCH)
		return;
	choice_release(&run->current);
	run->current = next;
	run->priced = run->believed;
	run->switches++;
}

static void train(struct run *run, uint64_t until)
{
	while (run->step < until) {
		const struct choice *current = &run->current;
		double busy_s =
			(run->busy_s + (current->level ? run->lossy_s : 0)) * jitter(run, 0);
		double wait_s = current->wait_s * run->priced / run->rate + busy_s;
		struct choice_report reports[WORLD];

		for (int rank = 0; rank < WORLD; rank++)
			reports[rank] = (struct choice_report){
				.steps = INTERVAL,
				.step_s = INTERVAL * (run->compute_s + wait_s),
				.compute_s = INTERVAL * run->compute_s,
				.comm_s = INTERVAL * (current->comm_s + busy_s),
			};
		run->step += INTERVAL;
		run->steps[current->level > CHOICE_EXACT] += INTERVAL;
		run->seconds[current->level > CHOICE_EXACT] += reports[0].step_s;
		choice_watch_add(run->watch, reports);
		if (run->factor > 0 && current->level > CHOICE_QUANTISED)
			choice_watch_factor(run->watch, run->factor);
		judge(run);
	}
}

/* Set the run's compute_s and rate first. It has 10,000 steps and a megabyte of parameters. */
static void begin(struct run *run, bool measured)
{
	static const int host_of[WORLD] = { 0, 1, 2, 3 };
	size_t hosts = WORLD;

	run->believed = run->believed > 0 ? run->believed : run->rate;
	run->links = racks_of(&hosts, 1, run->believed, 0);
	set_rtt(&run->links, 1e-4);
	run->env = (struct choice_env){ .links = &run->links,
					.host_of = host_of,
					.world = WORLD,
					.bytes = 1e6,
					.bucket_bytes = 1 << 20,
					.steps = 10000,
					.adam = true,
					.most = CHOICE_SPARSE,
					.measured = measured };
	run->watch = choice_watch_new(&run->env, NULL);
	judge(run);
	run->switches = 0;
}

static void end(struct run *run)
{
	choice_watch_free(run->watch);
	choice_release(&run->current);
	links_release(&run->links);
}

static void a_busy_machine_returns_to_the_setting_that_measured_better(void **state)
{
	(void)state;
	for (uint64_t seed = 0; seed < SEEDS; seed++) {
		struct run run = { .seed = seed,
				   .compute_s = 2e-3,
				   .rate = 4000 * MBIT,
				   .busy_s = 0.03,
				   .lossy_s = 0.012,
				   .noise = 0.3 };

		begin(&run, true);
		assert_int_equal(run.current.level, CHOICE_EXACT);
		train(&run, 7000);
		assert_int_equal(run.current.level, CHOICE_EXACT);
		assert_in_range(run.switches, 0, 3);
		assert_in_range(run.measurements, 0, 7);
		end(&run);
	}
}

static void a_lossy_setting_that_is_just_as_fast_is_left(void **state)
{
	struct run run = { .compute_s = 2e-3, .rate = 4000 * MBIT, .busy_s = 0.03 };
	double exact_s;

	(void)state;
	begin(&run, true);
	exact_s = run.current.wait_s;
	while (run.current.level == CHOICE_EXACT && run.step < 1000)
		train(&run, run.step + 1);
	assert_true(run.current.level > CHOICE_EXACT);
	run.lossy_s = exact_s - run.current.wait_s;
	train(&run, 7000);
	assert_int_equal(run.current.level, CHOICE_EXACT);
	assert_int_equal(run.switches, 2);
	end(&run);
}

/* Lossy steps take `slower` times as long as exact ones, and a part `coded` of the exact wait
 * becomes computation. Returns true if the run has tried both kinds. */
static bool check_lossy_gain(struct run *run, double slower, double coded)
{
	double compute_s = run->compute_s, exact_s;

	begin(run, true);
	exact_s = compute_s + run->current.wait_s + run->busy_s;
	while (run->step < 4000 && (run->step > 0 || run->current.level == CHOICE_EXACT)) {
		run->compute_s =
			compute_s + (run->current.level ? coded * (exact_s - compute_s) : 0);
		run->lossy_s =
			slower * exact_s - run->compute_s - run->current.wait_s - run->busy_s;
		train(run, run->step + 1);
	}
	if (run->step > 0 && run->current.level > CHOICE_EXACT)
		assert_true(run->seconds[1] / run->steps[1] <
			    1.2 * run->seconds[0] / run->steps[0]);
	end(run);
	return run->steps[1] > 0;
}

static void a_lossy_setting_is_not_kept_for_a_few_lucky_steps(void **state)
{
	static const double compute_s[] = { 1e-3, 5e-3, 0.05 }, busy_s[] = { 0.01, 0.035, 0.2 };
	static const double rates[] = { 1500, 4000, 20000 }, slower[] = { 1.1, 1.3, 1.6 };
	static const double coded[] = { 0, 0.1, 0.6 };
	int tried = 0;

	(void)state;
	for (size_t i = 0; i < 243; i++) {
		struct run run = { .seed = i,
				   .compute_s = compute_s[i % 3],
				   .busy_s = busy_s[i / 3 % 3],
				   .rate = rates[i / 9 % 3] * MBIT,
				   .noise = 0.3 };

		tried += check_lossy_gain(&run, slower[i / 27 % 3], coded[i / 81]);
	}
	assert_true(tried > 100);
}

static void later_load_is_not_blamed_on_the_setting(void **state)
{
	struct run run = {
		.compute_s = 2e-3, .rate = 4000 * MBIT, .busy_s = 0.03, .lossy_s = -0.012
	};

	(void)state;
	begin(&run, true);
	train(&run, 1000);
	assert_true(run.current.level > CHOICE_EXACT);
	run.busy_s += 0.025;
	train(&run, 7000);
	assert_true(run.current.level > CHOICE_EXACT);
	assert_in_range(run.switches, 1, 3);
	end(&run);
}

static void load_that_comes_and_goes_causes_few_decisions(void **state)
{
	(void)state;
	for (uint64_t seed = 0; seed < SEEDS; seed++) {
		struct run run = {
			.seed = seed, .compute_s = 0.02, .rate = 10000 * MBIT, .noise = 0.3
		};

		begin(&run, true);
		for (int phase = 0; phase < 30; phase++) {
			run.busy_s = phase % 2 ? 0.1 : 0;
			train(&run, run.step + 240);
		}
		assert_in_range(run.switches, 0, 4);
		assert_true(run.current.factor < CHOICE_FREE);
		end(&run);
	}
}

static void times_are_forgotten_when_the_links_change(void **state)
{
	struct run run = {
		.compute_s = 2e-3, .rate = 4000 * MBIT, .busy_s = 0.03, .lossy_s = 0.01
	};

	(void)state;
	begin(&run, true);
	train(&run, 400);
	assert_int_equal(run.current.level, CHOICE_EXACT);
	run.rate = 5 * MBIT;
	train(&run, 2000);
	assert_true(run.current.level > CHOICE_QUANTISED);
	end(&run);
}

static void rates_from_elsewhere_are_measured_if_the_choice_is_lossy(void **state)
{
	struct run stale = { .compute_s = 0.1, .rate = 10000 * MBIT, .believed = 400 * MBIT };
	struct run fast = { .compute_s = 0.1, .rate = 10000 * MBIT };

	(void)state;
	begin(&stale, false);
	assert_int_equal(stale.current.level, CHOICE_QUANTISED);
	train(&stale, 40);
	assert_int_equal(stale.measurements, 1);
	train(&stale, 7000);
	assert_int_equal(stale.measurements, 1);
	assert_int_equal(stale.current.level, CHOICE_EXACT);
	begin(&fast, false);
	train(&fast, 7000);
	assert_int_equal(fast.measurements, 0);
	end(&stale);
	end(&fast);
}

static void rates_that_the_steps_refute_are_measured_at_once(void **state)
{
	struct run run = { .compute_s = 0.002, .rate = 10000 * MBIT, .believed = 400 * MBIT };
	struct choice_report reports[WORLD];

	(void)state;
	begin(&run, false);
	assert_true(run.current.level > CHOICE_EXACT);
	for (int rank = 0; rank < WORLD; rank++) /* a quarter of a second, without any wait */
		reports[rank] =
			(struct choice_report){ .steps = 125, .step_s = 0.25, .compute_s = 0.25 };
	run.step = 125;
	choice_watch_add(run.watch, reports);
	judge(&run);
	assert_int_equal(run.measurements, 1);
	end(&run);
}

static void a_measured_factor_replaces_the_table(void **state)
{
	struct run run = { .compute_s = 0.1, .rate = 5 * MBIT };
	double prior;
	int switches;

	(void)state;
	begin(&run, true);
	train(&run, 1000);
	assert_true(run.current.level > CHOICE_QUANTISED);
	prior = run.current.prior_factor;
	switches = run.switches;
	choice_watch_factor(run.watch, NAN);
	run.factor = 1.02 * prior;
	train(&run, 2000);
	assert_int_equal(run.switches, switches);
	run.factor = 20;
	train(&run, 2016);
	assert_true(run.current.level <= CHOICE_QUANTISED && run.current.prior_factor < prior);
	assert_non_null(strstr(run.current.why, "measured quality"));
	assert_true(fabs(run.current.factor - run.current.prior_factor) < 1e-9); /* another kind */
	train(&run, 7000);
	assert_int_equal(run.switches, switches + 1);
	end(&run);
}

static void links_that_have_not_changed_do_not_hide_the_reason(void **state)
{
	struct run run = { .compute_s = 0.1, .rate = 5 * MBIT };

	(void)state;
	begin(&run, true);
	train(&run, 1000);
	choice_watch_factor(run.watch, 20);
	choice_watch_measured(run.watch);
	judge(&run);
	assert_ptr_equal(strstr(run.current.why,
				"measured quality; the previous choice needed 1900 % more steps; "),
			 run.current.why);
	end(&run);
}

static void a_factor_of_the_former_setting_is_ignored(void **state)
{
	struct run run = { .compute_s = 0.1, .rate = 5 * MBIT };

	(void)state;
	begin(&run, true);
	train(&run, 1);
	assert_int_equal(run.switches, 1);
	choice_watch_factor(run.watch, 50);
	train(&run, 1000);
	assert_int_equal(run.switches, 1);
	end(&run);
}

static void a_resumed_run_keeps_the_prior_factor(void **state)
{
	struct run run = { .compute_s = 0.1, .rate = 5 * MBIT };
	struct choice read;
	struct error err;
	struct json *json;

	(void)state;
	begin(&run, true);
	run.current.factor = 2;
	json = choice_json(&run.current);
	assert_int_equal(choice_from_json(&read, json, &err), 0);
	assert_true(read.factor == 2 && fabs(read.prior_factor - run.current.prior_factor) < 1e-5);
	json_free(json);
	choice_release(&read);
	end(&run);
}

static void the_last_fifth_of_a_run_is_safer(void **state)
{
	struct run run = { .compute_s = 0.1, .rate = 5 * MBIT, .factor = 2 };
	double factor;
	int switches;

	(void)state;
	begin(&run, true);
	train(&run, 7992);
	factor = run.current.factor;
	switches = run.switches;
	assert_true(factor > 1.2);
	train(&run, 8000);
	assert_int_equal(run.switches, switches + 1);
	assert_int_equal(run.current.step, 8000);
	assert_true(run.current.factor < factor);
	end(&run);
}

/* A step of bsp takes a second. */
static double weighed(double step_s, double factor)
{
	return choice_weighed(&(struct choice){ .step_s = step_s, .exact_s = 1, .factor = factor },
			      &(struct choice_env){ 0 });
}

static void a_large_factor_must_be_clearly_sooner_among_fast_settings(void **state)
{
	(void)state;
	assert_true(weighed(0.3, 1.05) < weighed(0.22, 1.3));
	assert_true(weighed(0.3, 1.05) > weighed(0.2, 1.3));
	assert_true(weighed(0.49, 1.15) < weighed(0.42, 1.21));
	assert_true(weighed(0.3, 1.05) > weighed(0.27, 1.15));
	assert_true(weighed(0.7, 1.05) > weighed(0.55, 1.3));
	assert_true(weighed(0.49, 1.3) < weighed(0.51, 1.3));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_busy_machine_returns_to_the_setting_that_measured_better),
		cmocka_unit_test(a_lossy_setting_that_is_just_as_fast_is_left),
		cmocka_unit_test(a_lossy_setting_is_not_kept_for_a_few_lucky_steps),
		cmocka_unit_test(later_load_is_not_blamed_on_the_setting),
		cmocka_unit_test(load_that_comes_and_goes_causes_few_decisions),
		cmocka_unit_test(times_are_forgotten_when_the_links_change),
		cmocka_unit_test(rates_from_elsewhere_are_measured_if_the_choice_is_lossy),
		cmocka_unit_test(rates_that_the_steps_refute_are_measured_at_once),
		cmocka_unit_test(a_measured_factor_replaces_the_table),
		cmocka_unit_test(links_that_have_not_changed_do_not_hide_the_reason),
		cmocka_unit_test(a_factor_of_the_former_setting_is_ignored),
		cmocka_unit_test(a_resumed_run_keeps_the_prior_factor),
		cmocka_unit_test(a_large_factor_must_be_clearly_sooner_among_fast_settings),
		cmocka_unit_test(the_last_fifth_of_a_run_is_safer),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
