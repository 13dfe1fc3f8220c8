/* The selection of links, and the plans that a recipe gets on them. */
/* tags: quick */
#include "cmd/planning/planning.h"
#include "tests/support/unit.h"

#include "cmd/cli/cmd.h"
#include "cmd/planning/network.h"
#include "cmd/planning/workload.h"
#include "lib/base/json.h"
#include "lib/hosts/hosts.h"
#include "lib/protocol/rank_plan.h"
#include "tests/support/load_recipe.h"
#include "tests/support/scratch.h"

#define RECIPE "data: {format: synthetic, features: 100, classes: 10}\nmodel: softmax\n"

/* A recipe on the hosts h3, with two slots, and h1. */
struct run {
	struct job_load load;
	struct host entries[2];
	struct hosts hosts;
	struct network_env env;
	struct rank_plan rank_plan;
};

static void run_open(struct run *run, const char *words)
{
	static char h1[] = "h1", h3[] = "h3";

	write_text("links.yaml", "nic: 1mbit\nracks:\n  r1: h[1-3]\n");
	*run = (struct run){ .entries = { { .name = h3, .slots = 2 },
					  { .name = h1, .slots = 1 } } };
	run->hosts = (struct hosts){ .entries = run->entries, .count = 2 };
	run->env = (struct network_env){ &run->load.job, &run->hosts };
	assert_int_equal(load_recipe(&run->load, RECIPE, words), 0);
}

static void run_release(struct run *run)
{
	rank_plan_release(&run->rank_plan);
	job_load_release(&run->load);
}

static struct workload_env read_network(struct run *run)
{
	struct error err;

	assert_int_equal(network_read(&run->rank_plan, &run->env, &err), 0);
	return (struct workload_env){ .load = &run->load,
				      .links = &run->rank_plan.links,
				      .host_of = run->rank_plan.host_of,
				      .world = 3,
				      .faults = &run->load.job.fault,
				      .ranks_here = 1,
				      .small_data = true };
}

static void links_are_measured_only_if_wanted_and_not_given(void **state)
{
	static const struct {
		const char *words;
		bool wanted;
		enum network_source source;
	} cases[] = {
		{ "", false, NETWORK_NONE },
		{ "", true, NETWORK_PROBE },
		{ "plan.links=none", true, NETWORK_NONE },
		{ "plan.links=probe", false, NETWORK_PROBE },
		{ "plan.links=links.yaml", false, NETWORK_FILE },
	};
	struct run run;

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		run_open(&run, cases[i].words);
		assert_int_equal(network_source(&run.env, cases[i].wanted), cases[i].source);
		run_release(&run);
	}
}

static void links_follow_the_order_of_the_hosts(void **state)
{
	struct workload_env env;
	struct run run;

	(void)state;
	run_open(&run, "plan.links=links.yaml");
	env = read_network(&run);
	assert_int_equal(env.links->hosts, 2);
	assert_string_equal(env.links->names[0], "h3");
	assert_memory_equal(env.host_of, ((int[]){ 0, 0, 1 }), 3 * sizeof(int));
	run_release(&run);
}

static void a_plan_replaces_strategy_auto_and_records_the_parameters(void **state)
{
	struct planning planning = { 0 };
	struct workload_env env;
	struct workload workload;
	struct run run;

	(void)state;
	run_open(&run, "plan.links=links.yaml sync=auto");
	env = read_network(&run);
	workload = workload_new(&env);
	assert_true(workload_outline(&workload, &run.load.job));
	assert_int_equal(planning_choose(&planning, &run.rank_plan.plan, &workload), EXIT_DONE);
	assert_int_equal(run.rank_plan.plan.schedule.world, 3);
	assert_string_not_equal(run.load.job.sync.entry->name, "auto");
	assert_int_equal(json_get_count(planning.record, "parameters", 0), 1010);
	assert_string_equal(json_get_text(planning.record, "why"), planning.why);
	planning_release(&planning);
	run_release(&run);
}

static void strategy_auto_becomes_bsp_without_a_plan(void **state)
{
	struct planning planning = { 0 };
	struct run run;

	(void)state;
	run_open(&run, "sync=auto");
	planning_skip(&planning, &run.load, "of a test");
	assert_string_equal(planning.why, "none, because of a test; using sync.strategy bsp");
	planning_release(&planning);
	run_release(&run);
}

static void scheme_auto_compresses_only_between_hosts(void **state)
{
	struct workload_env env;
	struct run run;

	(void)state;
	for (int world = 0; world <= 3; world += 3) {
		run_open(&run, "plan.links=links.yaml sync=bsp compress=auto");
		env = read_network(&run);
		env.world = world;
		planning_choose_scheme(&env);
		assert_string_equal(run.load.job.compressor.entry->name, world ? "qsgd" : "none");
		run_release(&run);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(links_are_measured_only_if_wanted_and_not_given),
		cmocka_unit_test(links_follow_the_order_of_the_hosts),
		cmocka_unit_test(a_plan_replaces_strategy_auto_and_records_the_parameters),
		cmocka_unit_test(strategy_auto_becomes_bsp_without_a_plan),
		cmocka_unit_test(scheme_auto_compresses_only_between_hosts),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
