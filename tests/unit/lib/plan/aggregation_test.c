/* The choice of aggregators. */
/* tags: quick */
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/plan/aggregation.h"
#include "tests/support/rack_links.h"

#define MIB 1048576.0
#define NIC 12.5e6

static int host_of[64];

static struct aggregation_env env_of(struct links *links, double bytes)
{
	for (int i = 0; i < (int)ARRAY_SIZE(host_of); i++)
		host_of[i] = i;
	set_rtt(links, 0.01);
	return (struct aggregation_env){ .links = links,
					 .host_of = host_of,
					 .world = (int)links->hosts,
					 .bytes = bytes,
					 .mode = AGGREGATION_AUTO,
					 .open = true };
}

static void the_choice_follows_size_clients_links_and_memory(void **state)
{
	static const struct {
		size_t racks, each;
		double uplink, bytes, memory;
		enum aggregation_mode forced, mode;
		int shards;
	} cases[] = {
		{ 1, 1, 0, MIB, 0, AGGREGATION_AUTO, AGGREGATION_SINGLE, 1 },
		{ 1, 2, 0, MIB, 0, AGGREGATION_AUTO, AGGREGATION_SINGLE, 1 },
		{ 1, 4, 0, 4096, 0, AGGREGATION_AUTO, AGGREGATION_SINGLE, 1 },
		{ 1, 64, 0, 4096, 0, AGGREGATION_AUTO, AGGREGATION_SHARDS, 8 },
		{ 1, 8, 0, 8 * MIB, 0, AGGREGATION_AUTO, AGGREGATION_SHARDS, 8 },
		{ 2, 8, NIC / 10, 8 * MIB, 0, AGGREGATION_AUTO, AGGREGATION_TREE, 1 },
		{ 2, 8, NIC / 10, 8 * MIB, 20 * MIB, AGGREGATION_AUTO, AGGREGATION_TREE, 1 },
		{ 2, 8, NIC / 10, 8 * MIB, 20 * MIB - 1, AGGREGATION_AUTO, AGGREGATION_SHARDS, 2 },
		{ 2, 8, NIC / 10, 8 * MIB, 14 * MIB, AGGREGATION_AUTO, AGGREGATION_SHARDS, 4 },
		{ 1, 8, 0, 8 * MIB, 0, AGGREGATION_SINGLE, AGGREGATION_SINGLE, 1 },
		{ 1, 8, 0, 8 * MIB, 0, AGGREGATION_TREE, AGGREGATION_TREE, 1 },
		{ 1, 8, 0, 4, 0, AGGREGATION_SHARDS, AGGREGATION_SHARDS, 1 },
	};

	(void)state;
	for (size_t c = 0; c < ARRAY_SIZE(cases); c++) {
		size_t sizes[] = { cases[c].each, cases[c].each };
		struct links links = racks_of(sizes, cases[c].racks, NIC, cases[c].uplink);
		struct aggregation_env env = env_of(&links, cases[c].bytes);
		struct aggregation plan;
		struct error err;

		env.mode = cases[c].forced;
		env.memory = cases[c].memory;
		assert_int_equal(aggregation_choose(&plan, &env, &err), 0);
		if (plan.mode != cases[c].mode || plan.shards != cases[c].shards)
			fail_msg("case %zu: %s", c, aggregation_explain(&plan, &env));
		aggregation_release(&plan);
		links_release(&links);
	}
}

/* Seven updates cross its link, which is twice as fast as the others. */
static void the_host_with_the_fastest_link_aggregates(void **state)
{
	struct links links = racks_of((size_t[]){ 8 }, 1, NIC, 0);
	struct aggregation_env env = env_of(&links, MIB);
	struct aggregation plan;
	struct error err;

	(void)state;
	links.segments[10].bytes_per_s = links.segments[11].bytes_per_s = 2 * NIC;
	env.mode = AGGREGATION_SINGLE;
	assert_int_equal(aggregation_choose(&plan, &env, &err), 0);
	assert_int_equal(plan.order[0], 5);
	assert_true(fabs(plan.seconds - (7 * MIB / (2 * NIC) * 9 / 8 + 0.015)) < 1e-3);
	aggregation_release(&plan);
	links_release(&links);
}

static void auto_keeps_the_allreduce_unless_aggregators_are_faster(void **state)
{
	static const struct {
		size_t racks;
		double bytes, memory;
		enum aggregation_mode mode;
	} cases[] = {
		{ 1, 4096, 0, AGGREGATION_ALLREDUCE },
		{ 1, 8 * MIB, 0, AGGREGATION_ALLREDUCE },
		{ 2, 8 * MIB, 0, AGGREGATION_TREE },
		{ 2, 8 * MIB, 1024, AGGREGATION_ALLREDUCE },
	};

	(void)state;
	for (size_t c = 0; c < ARRAY_SIZE(cases); c++) {
		struct links links = racks_of((size_t[]){ 4, 4 }, cases[c].racks, NIC, NIC / 10);
		struct aggregation_env env = env_of(&links, cases[c].bytes);
		struct aggregation plan;
		struct error err;

		env.open = false;
		env.memory = cases[c].memory;
		assert_int_equal(aggregation_choose(&plan, &env, &err), 0);
		assert_int_equal(plan.mode, cases[c].mode);
		assert_true(plan.seconds <= plan.seconds_of[AGGREGATION_ALLREDUCE]);
		aggregation_release(&plan);
		env.links = NULL;
		assert_int_equal(aggregation_choose(&plan, &env, &err), 0);
		assert_int_equal(plan.mode, AGGREGATION_ALLREDUCE);
		aggregation_release(&plan);
		links_release(&links);
	}
}

static void the_window_covers_a_long_link_within_the_memory_limit(void **state)
{
	struct links links = racks_of((size_t[]){ 8 }, 1, 10 * NIC, 0);
	struct aggregation_env env = env_of(&links, 8 * MIB);
	struct aggregation ample, limited;
	struct error err;

	(void)state;
	set_rtt(&links, 0.1);
	env.mode = AGGREGATION_SINGLE;
	assert_int_equal(aggregation_choose(&ample, &env, &err), 0);
	env.memory = 23 * MIB;
	assert_int_equal(aggregation_choose(&limited, &env, &err), 0);
	assert_true(fabs(ample.window - 2 * 10 * NIC * 0.1) < 0.01 * ample.window);
	assert_true(limited.window == 5 * MIB && limited.memory == env.memory);
	assert_true(limited.seconds > 1.5 * ample.seconds);
	aggregation_release(&ample);
	aggregation_release(&limited);
	links_release(&links);
}

static void too_little_memory_is_an_error_with_a_remedy(void **state)
{
	struct aggregation_env env = {
		.world = 8, .bytes = 64 * MIB, .mode = AGGREGATION_SINGLE, .memory = 32 * MIB
	};
	struct aggregation plan;
	struct error err;

	(void)state;
	assert_int_equal(aggregation_choose(&plan, &env, &err), -1);
	assert_non_null(strstr(err.text, "set sync.aggregation=shards"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_choice_follows_size_clients_links_and_memory),
		cmocka_unit_test(the_host_with_the_fastest_link_aggregates),
		cmocka_unit_test(auto_keeps_the_allreduce_unless_aggregators_are_faster),
		cmocka_unit_test(the_window_covers_a_long_link_within_the_memory_limit),
		cmocka_unit_test(too_little_memory_is_an_error_with_a_remedy),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
