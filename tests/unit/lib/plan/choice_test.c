/* The search of --auto, and the watch that repeats it during a run. */
/* tags: quick */
#include "tests/support/unit.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/draw.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/plan/choice_watch.h"
#include "runtime/job/job.h"
#include "runtime/job/job_auto.h"
#include "tests/support/factors.h"
#include "tests/support/rack_links.h"

enum { MOST = 12 };
#define MBIT 125e3

struct site {
	struct links links;
	int host_of[MOST];
	double compute_s[MOST];
	struct choice_env env;
};

/* A megabyte of parameters, and 100 ms of computation on each host. */
static void site_init(struct site *site, struct links links, double rtt_s)
{
	site->links = links;
	set_rtt(&site->links, rtt_s);
	for (int rank = 0; rank < (int)links.hosts; rank++) {
		site->host_of[rank] = rank;
		site->compute_s[rank] = 0.1;
	}
	site->env = (struct choice_env){ .links = &site->links,
					 .host_of = site->host_of,
					 .world = (int)links.hosts,
					 .compute_s = site->compute_s,
					 .bytes = 1e6,
					 .bucket_bytes = 1 << 20,
					 .batch = 120,
					 .steps = 10000,
					 .adam = true,
					 .most = CHOICE_SPARSE };
}

static struct links switched(size_t hosts, double rate)
{
	return racks_of(&hosts, 1, rate, 0);
}

static struct choice chosen(const struct site *site)
{
	struct choices all;
	struct choice first;

	choice_search(&all, &site->env);
	choice_copy(&first, &all.entries[0]);
	choices_release(&all);
	return first;
}

static enum choice_level level_at(double rate, enum choice_level most)
{
	struct site site;
	struct choice choice;
	enum choice_level level;

	site_init(&site, switched(4, rate), 1e-3);
	site.env.most = most;
	choice = chosen(&site);
	level = choice.level;
	choice_release(&choice);
	links_release(&site.links);
	return level;
}

static void slower_links_get_more_relaxed_methods_within_the_limit(void **state)
{
	(void)state;
	assert_int_equal(level_at(10000 * MBIT, CHOICE_SPARSE), CHOICE_EXACT);
	assert_int_equal(level_at(400 * MBIT, CHOICE_SPARSE), CHOICE_QUANTISED);
	assert_true(level_at(4 * MBIT, CHOICE_SPARSE) > CHOICE_QUANTISED);
	assert_int_equal(level_at(0.5 * MBIT, CHOICE_SPARSE), CHOICE_SPARSE);
	for (enum choice_level most = 0; most < CHOICE_LEVELS; most++)
		assert_true(level_at(0.5 * MBIT, most) <= most);
}

/* Returns the chosen rank of the factors, or 0, for 16 MB and a second of computation. */
static int rank_at(double rate, double rtt_s, struct choice_env given)
{
	struct site site;
	struct choice choice;
	int rank = 0;

	site_init(&site, switched(8, rate), rtt_s);
	for (int i = 0; i < 8; i++)
		site.compute_s[i] = 1;
	site.env.bytes = 16e6;
	site.env.most = given.most;
	site.env.flops_per_s = given.flops_per_s;
	set_factors(&site.env, 512);
	choice = chosen(&site);
	for (int tried = 4; tried <= 512; tried *= 2) {
		char key[32];

		snprintf(key, sizeof(key), "compress.rank=%d ", tried);
		rank = strstr(choice.settings, key) ? tried : rank;
	}
	choice_release(&choice);
	links_release(&site.links);
	return rank;
}

static void the_rank_of_factors_follows_links_and_processors(void **state)
{
	struct choice_env any = { .most = CHOICE_SPARSE }, safe = { .most = CHOICE_QUANTISED };
	struct choice_env slow = { .most = CHOICE_SPARSE, .flops_per_s = 2e9 };
	int usual = rank_at(20 * MBIT, 0.03, any);

	(void)state;
	assert_in_range(usual, 32, 128);
	assert_in_range(rank_at(2 * MBIT, 0.03, any), 4, usual / 2);
	assert_in_range(rank_at(10 * MBIT, 0.03, slow), 4, usual / 2);
	assert_int_equal(rank_at(1000 * MBIT, 0.03, any), 0);
	assert_int_equal(rank_at(20 * MBIT, 8, any), 0);
	assert_int_equal(rank_at(20 * MBIT, 0.03, safe), 0);
}

/* Four hosts compute a gradient of 1 GB in 100 ms. Returns the best choice of a level, or of
 * all for CHOICE_LEVELS. */
static struct choice large_choice(double rate, int gpus, int slices, enum choice_level level)
{
	struct site site;
	struct choices all;
	struct choice found = { 0 };

	site_init(&site, switched(4, rate), 1e-4);
	site.env.bytes = 1e9;
	site.env.gpus = gpus;
	site.env.slices = slices;
	site.env.most = level == CHOICE_LEVELS ? CHOICE_SPARSE : level;
	choice_search(&all, &site.env);
	for (size_t i = 0; i < all.count && !found.world; i++)
		if (level == CHOICE_LEVELS || all.entries[i].level == level)
			found = (struct choice){ .world = 4,
						 .level = all.entries[i].level,
						 .step_s = all.entries[i].step_s };
	choices_release(&all);
	links_release(&site.links);
	assert_int_equal(found.world, 4);
	return found;
}

static void copies_and_encoding_count_where_they_happen(void **state)
{
	double cpus_s = large_choice(1000 * MBIT, 0, 0, CHOICE_QUANTISED).step_s;
	double gpus_s = large_choice(1000 * MBIT, 4, 0, CHOICE_QUANTISED).step_s;
	double copies_s = large_choice(1000 * MBIT, 4, 0, CHOICE_EXACT).step_s -
			  large_choice(1000 * MBIT, 0, 0, CHOICE_EXACT).step_s;

	(void)state;
	assert_true(copies_s > 0.1 && copies_s < 0.2); /* 2 GB over PCIe */
	assert_true(gpus_s < cpus_s - 0.3);
	assert_true(large_choice(1000 * MBIT, 3, 0, CHOICE_QUANTISED).step_s == cpus_s);
	assert_true(large_choice(1000 * MBIT, 4, 8, CHOICE_QUANTISED).step_s < gpus_s - 0.3);
}

static void gpus_take_the_encoding_of_averages_from_their_hosts(void **state)
{
	double cpus_s = large_choice(1000 * MBIT, 0, 0, CHOICE_STREAM).step_s;
	double gpus_s = large_choice(1000 * MBIT, 4, 0, CHOICE_STREAM).step_s;

	(void)state;
	assert_true(gpus_s < cpus_s);
	assert_true(large_choice(1000 * MBIT, 3, 0, CHOICE_STREAM).step_s == cpus_s);
}

static void no_level_costs_more_in_copies_and_encoding_than_it_saves(void **state)
{
	(void)state;
	for (double rate = 100 * MBIT; rate < 1e6 * MBIT; rate *= 2)
		for (int gpus = 0; gpus <= 4; gpus += 2)
			assert_true(large_choice(rate, gpus, 0, CHOICE_LEVELS).step_s <=
				    large_choice(rate, gpus, 0, CHOICE_EXACT).step_s);
	/* At 32 Gbit/s, quantised sums pay only if GPUs encode them. */
	assert_int_equal(large_choice(32e3 * MBIT, 4, 0, CHOICE_LEVELS).level, CHOICE_QUANTISED);
	assert_true(large_choice(32e3 * MBIT, 2, 0, CHOICE_LEVELS).level != CHOICE_QUANTISED);
	assert_int_equal(large_choice(400e3 * MBIT, 4, 8, CHOICE_LEVELS).level, CHOICE_EXACT);
}

static void weights_are_not_averaged_before_steps_are_timed(void **state)
{
	struct site site;
	struct choice choice;

	(void)state;
	site_init(&site, switched(4, MBIT), 1e-3);
	site.env.compute_s = NULL;
	site.env.fewest = 1;
	set_factors(&site.env, 256);
	choice = chosen(&site);
	assert_string_equal(choice.summary, "bsp, rank-16 factors");
	assert_int_equal(choice_safer_level(&choice), CHOICE_QUANTISED);
	assert_null(choice.keeps);
	assert_true(isnan(choice.step_s));
	choice_release(&choice);
	links_release(&site.links);
}

static void a_short_step_goes_to_the_fastest_host_if_that_is_allowed(void **state)
{
	static const bool third[] = { false, false, true, false };
	struct site site;
	struct choice choice;

	(void)state;
	site_init(&site, switched(4, MBIT), 0.1);
	for (int rank = 0; rank < 4; rank++)
		site.compute_s[rank] = third[rank] ? 1e-4 : 2e-4;
	for (site.env.fewest = 0; site.env.fewest <= 4; site.env.fewest++) {
		int kept = 0;

		choice = chosen(&site);
		for (int rank = 0; rank < 4; rank++)
			kept += !choice.keeps || choice.keeps[rank];
		assert_true(kept >= (site.env.fewest ? site.env.fewest : 4));
		if (site.env.fewest == 1)
			assert_memory_equal(choice.keeps, third, sizeof(third));
		assert_true(fabs(choice.single_s - 4e-4) < 1e-9);
		choice_release(&choice);
	}
	links_release(&site.links);
}

static void a_host_on_a_very_slow_link_is_left_out(void **state)
{
	static const bool wired[] = { true, false, true, true, true };
	struct site site;
	struct choice choice;

	(void)state;
	site_init(&site, switched(5, 10000 * MBIT), 1e-4);
	site.links.segments[2].bytes_per_s = 0.01 * MBIT; /* h1.up */
	site.env.fewest = 1;
	choice = chosen(&site);
	assert_memory_equal(choice.keeps, wired, sizeof(wired));
	choice_release(&choice);
	links_release(&site.links);
}

static void the_hosts_that_remain_share_a_rack_although_speeds_differ(void **state)
{
	static const size_t sizes[] = { 2, 2, 2 };
	static const bool last[] = { false, false, false, false, true, true };
	static const double compute_s[] = { 0.011, 0.02, 0.011, 0.02, 0.008, 0.016 };
	struct site site;
	struct choice choice;

	(void)state;
	site_init(&site, racks_of(sizes, 3, 10000 * MBIT, 0.01 * MBIT), 1e-4);
	memcpy(site.compute_s, compute_s, sizeof(compute_s));
	site.env.fewest = 1;
	choice = chosen(&site);
	assert_memory_equal(choice.keeps, last, sizeof(last));
	choice_release(&choice);
	links_release(&site.links);
}

static void a_straggler_gets_fewer_samples(void **state)
{
	static const size_t expected[] = { 36, 12, 36, 36 };
	struct site site;
	struct choice choice;

	(void)state;
	site_init(&site, switched(4, 10000 * MBIT), 1e-4);
	site.compute_s[1] = 0.3;
	choice = chosen(&site);
	assert_memory_equal(choice.shares, expected, sizeof(expected));
	assert_true(fabs(choice.compute_s - 0.12) < 1e-9);
	choice_release(&choice);
	site.env.batch = 0;
	choice = chosen(&site);
	assert_null(choice.shares);
	choice_release(&choice);
	links_release(&site.links);
}

static void latency_is_given_per_step(void **state)
{
	struct site site;
	struct choice choice;
	char expected[80];

	(void)state;
	site_init(&site, switched(4, 1000 * MBIT), 0.5);
	choice = chosen(&site);
	assert_true(choice.period > 1);
	assert_true(choice.comm_s < choice.step_s);
	snprintf(expected, sizeof(expected), "bottleneck: latency, %.3g ms of successive messages",
		 1e3 * 0.25 / (double)choice.period);
	assert_string_equal(choice.why, expected);
	choice_release(&choice);
	links_release(&site.links);
}

static void a_choice_that_drops_hosts_keeps_its_shares(void **state)
{
	static const size_t expected[] = { 36, 0, 12, 36, 36 };
	struct buf flags = { 0 };
	struct site site;
	struct choice choice;

	(void)state;
	site_init(&site, switched(5, 10000 * MBIT), 1e-4);
	site.links.segments[2].bytes_per_s = 0.01 * MBIT; /* h1.up */
	site.compute_s[2] = 0.3;
	site.env.batch = 120;
	site.env.fewest = 4;
	choice = chosen(&site);
	choice_flags(&choice, &flags);
	assert_non_null(strstr(buf_text(&flags), "train.share=measured"));
	assert_memory_equal(choice.shares, expected, sizeof(expected));
	buf_release(&flags);
	choice_release(&choice);
	links_release(&site.links);
}

static void check_usable(const struct choice *choice, const struct choice_env *env)
{
	struct json *json = choice_json(choice);
	struct job job = { 0 }, with;
	struct choice read;
	struct error err;
	size_t sum = 0, kept = 0;

	assert_true(choice->step_s > 0 && isfinite(choice->step_s) && choice->factor >= 1);
	assert_true(choice->level <= env->most);
	if (choice_from_json(&read, json, &err) < 0 ||
	    job_chosen(&with, &job, read.settings, &err) < 0)
		fail_msg("%s: %s", choice->settings, err.text);
	assert_true(schedule_equal(&read.plan.schedule, &choice->plan.schedule));
	assert_true(!read.keeps == !choice->keeps);
	for (int rank = 0; rank < env->world; rank++)
		kept += !read.keeps || read.keeps[rank];
	for (int rank = 0; rank < env->world && choice->shares; sum += read.shares[rank++])
		if (read.keeps && !read.keeps[rank])
			assert_int_equal(read.shares[rank], 0);
		else
			assert_in_range(read.shares[rank], 1, choice_most_share(env->batch, kept));
	assert_int_equal(sum, choice->shares ? env->batch : 0);
	job_chosen_release(&with);
	choice_release(&read);
	json_free(json);
}

static double power_of_ten(const struct draw *draw, uint64_t i, int least, int most)
{
	return pow(10, least + (double)draw_below(draw, i, 1000) * (most - least) / 1000);
}

static void every_choice_on_random_networks_is_usable(void **state)
{
	(void)state;
	for (uint64_t trial = 0; trial < 60; trial++) {
		const struct draw draw = { .seed = 33, .stream = trial };
		size_t sizes[] = { 1 + draw_below(&draw, 0, 5), 1 + draw_below(&draw, 1, 4) };
		struct choices all;
		struct site site;

		site_init(&site,
			  racks_of(sizes, 2, power_of_ten(&draw, 2, 5, 10),
				   trial % 2 ? power_of_ten(&draw, 3, 5, 8) : 0),
			  power_of_ten(&draw, 4, -5, 0));
		for (int rank = 0; rank < site.env.world; rank++)
			site.compute_s[rank] = power_of_ten(&draw, 10 + (uint64_t)rank, -2, -1);
		if (trial % 5 == 0) /* the first host has two ranks */
			site.host_of[1] = 0;
		site.env.bytes = power_of_ten(&draw, 5, 2, 10);
		site.env.steps = draw_below(&draw, 6, 3) * 100;
		site.env.fewest = (int)draw_below(&draw, 7, 3);
		site.env.adam = draw_below(&draw, 8, 2);
		set_factors(&site.env, 256);
		choice_search(&all, &site.env);
		for (size_t i = 0; i < all.count; i++)
			check_usable(&all.entries[i], &site.env);
		choices_release(&all);
		links_release(&site.links);
	}
}

/* A simulated run. */
struct run {
	struct site site;
	struct choice_watch *watch;
	struct choice current;
	uint64_t step;
	int switches, measurements;
	double loss, extra_s; /* extra_s: unpredicted wait in each step */
	double first_wait_s;  /* in steps without a prediction */
	double new_rate;      /* that a measurement finds */
};

static void judge(struct run *run)
{
	struct choice next;
	enum choice_action action = choice_watch_judge(run->watch, run->step, &next);

	if (action == CHOICE_MEASURE) {
		for (size_t i = 0; i < run->site.links.segment_count; i++)
			run->site.links.segments[i].bytes_per_s = run->new_rate;
		run->measurements++;
		choice_watch_measured(run->watch);
		action = choice_watch_judge(run->watch, run->step, &next);
	}
	if (action != CHOICE_SWITCH)
		return;
	choice_release(&run->current);
	run->current = next;
	run->switches++;
	run->extra_s = 0;
}

/* One rank or another is up to half as slow again in each interval. */
static void train(struct run *run, int intervals)
{
	for (int i = 0; i < intervals; i++, run->step += 8) {
		const struct choice *current = &run->current;
		const struct draw draw = { .seed = 1, .stream = run->step };
		double noise_s = i ? 0.005 * (double)draw_below(&draw, 0, 10) : 0;
		double wait_s = run->extra_s +
				(isnan(current->step_s) ? run->first_wait_s : current->wait_s);
		struct choice_report reports[4];

		for (uint64_t rank = 0; rank < 4; rank++)
			reports[rank] = (struct choice_report){
				.steps = 8,
				.step_s = 8 * (0.1 + noise_s + wait_s),
				.compute_s =
					8 * (0.1 + (rank == draw_below(&draw, 1, 4)) * noise_s),
				.comm_s = 8 * (current->comm_s + run->extra_s),
				.loss = 100 * run->loss * (1 + noise_s),
				.samples = 100,
			};
		choice_watch_add(run->watch, reports);
		judge(run);
	}
}

static void run_begin(struct run *run, double rate)
{
	*run = (struct run){ .loss = 2, .new_rate = rate, .first_wait_s = 2e5 / rate };
	site_init(&run->site, switched(4, rate), 1e-3);
	run->site.env.compute_s = NULL;
	run->site.env.measured = true;
	run->watch = choice_watch_new(&run->site.env, NULL);
	judge(run);
	train(run, 20);
	run->switches = 0;
}

static void run_end(struct run *run)
{
	choice_watch_free(run->watch);
	choice_release(&run->current);
	links_release(&run->site.links);
}

static void noise_changes_nothing(void **state)
{
	struct run run;

	(void)state;
	run_begin(&run, 2 * MBIT);
	assert_true(run.current.level > CHOICE_QUANTISED);
	train(&run, 500);
	assert_int_equal(run.switches + run.measurements, 0);
	run_end(&run);
}

/* Returns the decision after two steps. The last rank takes `step_s` for one, a third of the
 * others. */
static struct choice first_decision(double step_s)
{
	struct run run = { 0 };
	struct choice_report reports[4];
	struct choice choice;

	site_init(&run.site, switched(4, 0.01 * MBIT), 1e-3);
	run.site.env.compute_s = NULL;
	run.site.env.measured = true;
	run.site.env.fewest = 1;
	run.site.env.averages = 1e-4;
	run.watch = choice_watch_new(&run.site.env, NULL);
	judge(&run);
	for (int rank = 0; rank < 4; rank++)
		reports[rank] = (struct choice_report){
			.steps = 2,
			.step_s = 2 * (3 * step_s + run.current.comm_s),
			.compute_s = 2 * step_s * (rank == 3 ? 1 : 3),
			.comm_s = 2 * run.current.comm_s,
		};
	choice_watch_add(run.watch, reports);
	judge(&run);
	choice_copy(&choice, &run.current);
	run_end(&run);
	return choice;
}

static void noise_in_very_short_first_steps_does_not_select_a_host(void **state)
{
	struct choice noisy = first_decision(2e-4), clear = first_decision(2e-3);

	(void)state;
	assert_true(noisy.keeps && noisy.keeps[0] && !noisy.keeps[3]);
	assert_true(clear.keeps && !clear.keeps[0] && clear.keeps[3]);
	choice_release(&noisy);
	choice_release(&clear);
}

/* With equal shares, rank `slow` computes `times` as long as the others, which take 0.1 s. */
static void train_unevenly(struct run *run, int intervals, int slow, double times)
{
	for (int i = 0; i < intervals; i++, run->step += 8) {
		const struct choice *current = &run->current;
		struct choice_report reports[4] = { 0 };
		double longest_s = 0;

		for (int rank = 0; rank < 4; rank++) {
			double load = current->shares ? (double)current->shares[rank] / 30 : 1;

			reports[rank].compute_s = 8 * 0.1 * load * (rank == slow ? times : 1);
			longest_s = fmax(longest_s, reports[rank].compute_s);
		}
		for (int rank = 0; rank < 4; rank++) {
			reports[rank].steps = reports[rank].samples = 8;
			reports[rank].loss = 8 * run->loss;
			reports[rank].step_s = longest_s + 8 * current->wait_s;
			reports[rank].comm_s = 8 * current->comm_s;
		}
		choice_watch_add(run->watch, reports);
		choice_watch_factor(run->watch, 1.03);
		judge(run);
	}
}

static void run_begin_bsp(struct run *run, double rate)
{
	*run = (struct run){ .loss = 2, .new_rate = rate };
	site_init(&run->site, switched(4, rate), 1e-3);
	run->site.env.compute_s = NULL;
	run->site.env.measured = true;
	run->site.env.most = CHOICE_QUANTISED;
	run->watch = choice_watch_new(&run->site.env, NULL);
	judge(run);
}

static void shares_follow_only_lasting_changes(void **state)
{
	struct run run;

	(void)state;
	run_begin_bsp(&run, 10000 * MBIT);
	train_unevenly(&run, 1, 1, 3);
	assert_int_equal(run.current.shares[1], 12);
	for (int turn = 0; turn < 20; turn++) {
		train_unevenly(&run, 10, 1, 3);
		train_unevenly(&run, 1, 1, 1); /* one lucky sample */
	}
	assert_int_equal(run.switches, 2);
	train_unevenly(&run, 15, 1, 1);
	assert_null(run.current.shares);
	assert_int_equal(run.switches, 3);
	run_end(&run);
}

static void shares_change_only_if_that_shortens_the_whole_step(void **state)
{
	struct run run;

	(void)state;
	run_begin_bsp(&run, 2 * MBIT);
	assert_true(run.current.wait_s > 0.7);
	for (int turn = 0; turn < 8; turn++)
		train_unevenly(&run, 40, turn % 4, 1.4);
	assert_int_equal(run.switches, 1);
	train_unevenly(&run, 40, 1, 3);
	assert_int_equal(run.switches, 2);
	assert_int_equal(run.current.shares[1], 12);
	run.loss = 3; /* forces a search that does not favour the current choice */
	train_unevenly(&run, 40, 1, 2.7);
	assert_int_equal(run.switches, 2);
	run_end(&run);
}

static void the_choice_follows_a_link_that_degrades_and_recovers(void **state)
{
	struct run run;

	(void)state;
	run_begin(&run, 10000 * MBIT);
	assert_int_equal(run.current.level, CHOICE_EXACT);
	run.new_rate = 5 * MBIT;
	run.extra_s = 2;
	train(&run, 2);
	assert_true(run.current.level > CHOICE_QUANTISED);
	assert_non_null(strstr(run.current.why, "new link measurements"));
	run.new_rate = 10000 * MBIT;
	run.current.comm_s /= 100;
	train(&run, 20);
	assert_int_equal(run.current.level, CHOICE_EXACT);
	assert_int_equal(run.measurements, 2);
	run_end(&run);
}

static void a_collapse_is_seen_in_one_short_interval(void **state)
{
	struct run run;

	(void)state;
	run_begin(&run, 10000 * MBIT);
	assert_int_equal(choice_watch_interval(run.watch), 2);
	run.extra_s = 3;
	train(&run, 1);
	assert_int_equal(run.measurements, 1);
	run_end(&run);
}

static void measurements_that_explain_nothing_become_rare(void **state)
{
	struct run run;

	(void)state;
	run_begin(&run, 10000 * MBIT);
	run.site.env.most = CHOICE_EXACT;
	choice_watch_free(run.watch);
	run.watch = choice_watch_new(&run.site.env, &run.current);
	run.extra_s = 0.1;
	train(&run, 1000);
	assert_in_range(run.measurements, 2, 10);
	run_end(&run);
}

static void a_rising_loss_lowers_the_level_for_good(void **state)
{
	enum choice_level before;
	struct run run;

	(void)state;
	run_begin(&run, 0.5 * MBIT);
	before = run.current.level;
	run.loss = 3;
	train(&run, 12);
	assert_true(run.current.level < before && run.current.most < before);
	assert_non_null(strstr(run.current.why, "loss has risen"));
	run.loss = 1;
	train(&run, 100);
	assert_true(run.current.level < before);
	run_end(&run);
}

static void a_script_that_needs_equal_weights_leaves_the_relaxed_levels(void **state)
{
	struct run run;

	(void)state;
	run_begin(&run, 0.5 * MBIT);
	assert_true(run.current.level > CHOICE_QUANTISED);
	choice_watch_ranks(run.watch, &(struct choice_ranks){ .needs_equal = true });
	train(&run, 2);
	assert_non_null(strstr(run.current.why, "needs equal weights"));
	train(&run, 100);
	assert_int_equal(run.current.level, CHOICE_QUANTISED);
	run_end(&run);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(slower_links_get_more_relaxed_methods_within_the_limit),
		cmocka_unit_test(the_rank_of_factors_follows_links_and_processors),
		cmocka_unit_test(copies_and_encoding_count_where_they_happen),
		cmocka_unit_test(gpus_take_the_encoding_of_averages_from_their_hosts),
		cmocka_unit_test(no_level_costs_more_in_copies_and_encoding_than_it_saves),
		cmocka_unit_test(weights_are_not_averaged_before_steps_are_timed),
		cmocka_unit_test(a_short_step_goes_to_the_fastest_host_if_that_is_allowed),
		cmocka_unit_test(a_host_on_a_very_slow_link_is_left_out),
		cmocka_unit_test(the_hosts_that_remain_share_a_rack_although_speeds_differ),
		cmocka_unit_test(a_straggler_gets_fewer_samples),
		cmocka_unit_test(latency_is_given_per_step),
		cmocka_unit_test(a_choice_that_drops_hosts_keeps_its_shares),
		cmocka_unit_test(every_choice_on_random_networks_is_usable),
		cmocka_unit_test(noise_changes_nothing),
		cmocka_unit_test(noise_in_very_short_first_steps_does_not_select_a_host),
		cmocka_unit_test(shares_follow_only_lasting_changes),
		cmocka_unit_test(shares_change_only_if_that_shortens_the_whole_step),
		cmocka_unit_test(the_choice_follows_a_link_that_degrades_and_recovers),
		cmocka_unit_test(a_collapse_is_seen_in_one_short_interval),
		cmocka_unit_test(measurements_that_explain_nothing_become_rare),
		cmocka_unit_test(a_rising_loss_lowers_the_level_for_good),
		cmocka_unit_test(a_script_that_needs_equal_weights_leaves_the_relaxed_levels),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
