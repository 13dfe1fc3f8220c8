/* The diagram of a network and of the groups on it. */
/* tags: quick */
#include "tests/support/unit.h"

#include <string.h>

#include "cmd/cli/diagram.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/plan/pattern.h"
#include "tests/support/rack_links.h"

static char *draw_grid(const struct links *links, int rack)
{
	int world = (int)links->hosts;
	SCOPED(partition_release) struct partition all = partition_flat(world, NULL);
	SCOPED(schedule_release)
	struct schedule grid = schedule_radix(world, NULL, (int[]){ rack, world / rack }, 2);
	SCOPED(pattern_release) struct pattern pattern = { xstrdup("ds_sync") };

	pattern_add_schedule(&pattern, &grid);
	return diagram_text(&(struct diagram){
		.links = links, .pattern = &pattern, .host_of = all.ranks, .world = world });
}

static void assert_bottleneck(const struct links *links, const char *expected)
{
	SCOPED_FREE char *text = diagram_text(&(struct diagram){ .links = links });

	assert_string_equal(strstr(text, "bottleneck  ") + strlen("bottleneck  "), expected);
}

static void two_racks_show_the_groups_that_avoid_their_uplink(void **state)
{
	SCOPED(links_release) struct links links = racks_of((size_t[]){ 3, 3 }, 2, 25e6, 2.5e6);
	SCOPED_FREE char *text = draw_grid(&links, 3);

	(void)state;
	assert_string_equal(text,
			    "network         6 hosts in 2 racks\n"
			    "  rack0         h0 h1 h2 (200 Mbit/s inside)\n"
			    "  rack1         h3 h4 h5 (200 Mbit/s inside)\n"
			    "bottleneck      20 Mbit/s between the racks\n"
			    "sync            ds_sync\n"
			    "  1 of 2 steps  h0 h1 h2 | h3 h4 h5 (avoids the bottleneck)\n"
			    "  1 of 2 steps  h0 h3 | h1 h4 | h2 h5 (crosses the bottleneck)\n");
}

static void the_bottleneck_may_be_a_host_a_pair_or_a_shared_uplink(void **state)
{
	SCOPED(links_release) struct links flat = racks_of((size_t[]){ 4 }, 1, 25e6, 0);
	SCOPED(links_release) struct links shared = racks_of((size_t[]){ 4, 4 }, 2, 25e6, 25e6);

	(void)state;
	assert_bottleneck(&shared, "200 Mbit/s between the racks, shared by 4 hosts\n");
	assert_bottleneck(&flat, "no link is much slower than the others\n");
	links_pair(&flat, 1, 3)->bytes_per_s = 5e6;
	assert_bottleneck(&flat, "40 Mbit/s from h1 to h3\n");
	flat.segments[5].bytes_per_s = 1e6;
	assert_bottleneck(&flat, "8 Mbit/s between h2 and the rest\n");
}

static void the_slow_one_of_several_racks_is_named(void **state)
{
	SCOPED(links_release) struct links links = racks_of((size_t[]){ 2, 2, 2 }, 3, 25e6, 10e6);
	SCOPED_FREE char *text = NULL;

	(void)state;
	assert_bottleneck(&links, "80 Mbit/s between the racks\n");
	links.segments[16].bytes_per_s = links.segments[17].bytes_per_s = 1e6;
	assert_bottleneck(&links, "8 Mbit/s between rack2 and the rest\n");
	links_pair(&links, 4, 1)->bytes_per_s = 0.5e6; /* as a disturbed probe may report */
	text = draw_grid(&links, 2);
	assert_non_null(strstr(text, "h0 h2 h4 | h1 h3 h5 (crosses the bottleneck)"));
}

static void a_group_with_a_remote_host_crosses_the_bottleneck(void **state)
{
	SCOPED(links_release) struct links links = racks_of((size_t[]){ 2, 1, 1 }, 3, 25e6, 2.5e6);
	SCOPED_FREE char *text = draw_grid(&links, 2);

	(void)state;
	assert_string_equal(text, "network         4 hosts: 2 alone, and 2 in 1 rack\n"
				  "  rack0         h0 h1 (200 Mbit/s inside)\n"
				  "  h2            alone (20 Mbit/s to the rest)\n"
				  "  h3            alone (20 Mbit/s to the rest)\n"
				  "bottleneck      20 Mbit/s on the links of h2, h3\n"
				  "sync            ds_sync\n"
				  "  1 of 2 steps  h0 h1 | h2 h3 (crosses the bottleneck)\n"
				  "  1 of 2 steps  h0 h2 | h1 h3 (crosses the bottleneck)\n");
}

static void groups_of_several_racks_avoid_the_link_between_sites(void **state)
{
	SCOPED(links_release) struct links links = racks_of((size_t[]){ 2, 2, 2, 2 }, 4, 25e6, 1e7);
	SCOPED_FREE char *text = NULL;

	(void)state;
	add_port(&links, "west", 1e6, 4, 4);
	text = draw_grid(&links, 4);
	assert_non_null(strstr(text, "  west          4 hosts (8 Mbit/s to the rest)\n    rack2 "));
	assert_non_null(strstr(text, "h0 h1 (200 Mbit/s inside, 80 Mbit/s to the rest)"));
	assert_non_null(strstr(text, "8 Mbit/s between west and the rest"));
	assert_non_null(strstr(text, "h0 h1 h2 h3 | h4 h5 h6 h7 (avoids the bottleneck)"));
}

static void two_hundred_long_names_fit_one_screen(void **state)
{
	(void)state;
	for (int rack = 2; rack <= 100; rack++) {
		SCOPED(opt_texts_release) struct opt_texts names = { 0 };
		SCOPED(links_release) struct links links = { 0 };
		SCOPED_FREE char *text = NULL;
		int lines = 0;

		if (200 % rack != 0)
			continue;
		for (int h = 0; h < 200; h++) {
			SCOPED_FREE char *name = xasprintf("node%d.%0*d.example", h, rack, 0);

			opt_texts_add(&names, name);
		}
		links_init(&links, (const char *const *)names.values, names.count);
		for (int h = 0; h < 200; h++)
			add_port(&links, names.values[h], 25e6, h, 1);
		for (int h = 0; h < 200; h += rack)
			add_port(&links, "{probed}", 1e6, h, rack);
		text = draw_grid(&links, rack);
		for (const char *line = text; *line; line = strchr(line, '\n') + 1, lines++)
			assert_in_range(strlen("dstrain: ") + strcspn(line, "\n"), 0, 80);
		assert_in_range(lines, 7, 24);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(two_racks_show_the_groups_that_avoid_their_uplink),
		cmocka_unit_test(the_bottleneck_may_be_a_host_a_pair_or_a_shared_uplink),
		cmocka_unit_test(the_slow_one_of_several_racks_is_named),
		cmocka_unit_test(a_group_with_a_remote_host_crosses_the_bottleneck),
		cmocka_unit_test(groups_of_several_racks_avoid_the_link_between_sites),
		cmocka_unit_test(two_hundred_long_names_fit_one_screen),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
