/* Planning on large networks: host classes and the segment index save work and change no result. */
/* tags: quick */
#include "tests/support/unit.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/draw.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/config/setting.h"
#include "lib/links/host_classes.h"
#include "lib/links/links_file.h"
#include "lib/links/segment_index.h"
#include "lib/plan/choice_search.h"
#include "lib/plan/plan.h"
#include "tests/support/scratch.h"

enum { RANKS = 48 };

static struct links load(const char *text, bool classes)
{
	struct problems problems = { 0 };
	struct links links = { 0 };
	struct error err = { 0 };

	write_text("links", text);
	if ((classes ? links_load_classes : links_load)(&links, NULL, "links", NULL, &problems,
							&err) < 0)
		fail_msg("%s\n%s", err.text, buf_text(&problems.text));
	problems_release(&problems);
	return links;
}

/* Appends all plans, the advice and the choices of `--auto`. Some hosts have two ranks. */
static void print_plans(const struct links *links, struct buf *out)
{
	int host_of[RANKS];
	double compute_s[RANKS];
	struct plan_env env = { .links = links,
				.host_of = host_of,
				.world = RANKS,
				.bytes = 4e6,
				.compute_s = 0.01,
				.consensus_period = 8 };
	struct choice_env automatic = { .links = links,
					.host_of = host_of,
					.world = RANKS,
					.compute_s = compute_s,
					.bytes = 4e6,
					.bucket_bytes = 1e6,
					.fewest = 1,
					.most = CHOICE_QUANTISED };
	struct plan_list list;
	struct choices choices;
	struct error err;
	char *advice;

	for (int rank = 0; rank < RANKS; rank++) {
		host_of[rank] = rank * 7 % (int)links->hosts;
		compute_s[rank] = 0.01;
	}
	assert_int_equal(plan_build(&list, &env, &err), 0);
	for (size_t i = 0; i < list.count; i++) {
		struct json *json = plan_json(&list.plans[i]);

		json_print(json, 0, out);
		json_free(json);
	}
	advice = plan_advice(&env, &list.plans[0]);
	buf_addf(out, "%zu of %zu; %s", list.unmeasured, list.pairs, advice ? advice : "");
	choice_search(&choices, &automatic);
	for (size_t i = 0; i < choices.count; i++)
		buf_addf(out, "%s %.17g\n", choices.entries[i].summary, choices.entries[i].step_s);
	free(advice);
	choices_release(&choices);
	plan_list_release(&list);
}

static void classes_do_not_change_plans(void **state)
{
	static const char *const topologies[] = {
		("nic: 1gbit\nuplink: 2gbit\ndelay: 2ms\nracks: {a: 12, b: {c: 9, d: 19}}\n"
		 "overrides: {h3: {nic: {up: 10mbit}}, h20: {delay: 30ms}, c: {delay: 5ms}}\n"),
		"uplink: 100mbit\nracks: {a: 20, b: 19, c: 1}\n", /* no rates within a rack */
		"nic: 1gbit\nuplink: 200mbit\nracks: {a: 8, b: 8}\n",
	};

	(void)state;
	for (size_t i = 0; i < sizeof(topologies) / sizeof(*topologies); i++) {
		struct buf plans[2] = { 0 };

		for (int classes = 0; classes < 2; classes++) {
			struct links links = load(topologies[i], classes);

			assert_int_equal(links.classes < links.hosts, classes);
			print_plans(&links, &plans[classes]);
			links_release(&links);
		}
		assert_string_equal(plans[0].data, plans[1].data);
		buf_release(&plans[0]);
		buf_release(&plans[1]);
	}
}

static void pairs_grow_with_the_racks_and_the_index_with_the_hosts(void **state)
{
	struct links links = load("nic: 1gbit\nuplink: 8gbit\ndelay: 1ms\n"
				  "racks: {a: 1400, b: 1400, c: 1400}\n",
				  true);
	struct segment_index index = segment_index_new(&links);
	struct host_classes all = host_classes_new(&links);
	size_t pairs = 0, to;

	(void)state;
	assert_int_equal(links_cells(&links), 3 * 3 + 1);
	assert_int_equal(index.start[2 * links.hosts],
			 4 * 4200); /* a NIC and an uplink, both ways */
	for (size_t s = 0; s < index.count; s++)
		assert_true(index.sides[s].is_cut);
	for (size_t host = 0; host < links.hosts; host++)
		host_classes_add(&all, host);
	assert_int_equal(all.count, 3);
	for (size_t i = 0; i < 3 * 3; i++)
		pairs += host_classes_pairs(&all, i / 3, i % 3, &to);
	assert_int_equal(pairs, 4200 * 4199);
	host_classes_release(&all);
	segment_index_release(&index);
	links_release(&links);
}

static void index_agrees_with_a_scan_of_arbitrary_segments(void **state)
{
	enum { SEGMENTS = 300 };
	struct links links = load("hosts: 4\n", false);
	struct segment_index index;
	int crossed[SEGMENTS];
	double *rates;

	(void)state;
	for (uint64_t s = 0; s < SEGMENTS; s++) { /* every pair of sides, and some twice */
		double rate = 1 + (double)draw_below(&(struct draw){ 0 }, s, 1000);
		struct link_segment *segment = links_add_segment(&links, "s", rate);

		for (int h = 0; h < 4; h++) {
			segment->from[h] = s >> h & 1;
			segment->to[h] = s >> (4 + h) & 1;
		}
	}
	index = segment_index_new(&links);
	rates = segment_index_rates(&index);
	for (size_t i = 0; i < 4 * 4; i++) {
		int count = segment_index_path(&index, i / 4, i % 4, crossed), expected = 0;

		for (int k = 0; k < count; k++)
			assert_true(link_crosses(&links.segments[crossed[k]], i / 4, i % 4));
		for (size_t s = 0; s < SEGMENTS; s++)
			expected += link_crosses(&links.segments[s], i / 4, i % 4);
		assert_int_equal(count, expected);
		assert_true(rates[i] == fmin(links_rate(&links, i / 4, i % 4), INFINITY));
	}
	free(rates);
	segment_index_release(&index);
	links_release(&links);
}

static void too_many_hosts_or_classes_are_refused_once(void **state)
{
	struct problems problems = { 0 };
	struct buf text = { 0 };
	struct links links;
	struct error err;

	(void)state;
	write_text("links", "racks: {a: 4000, b: 100, c: 100}\n");
	assert_int_equal(links_load(&links, NULL, "links", NULL, &problems, &err), -1);
	assert_string_equal(buf_text(&problems.text), "links:1:21: more than 4096 hosts\n");
	problems_release(&problems);
	buf_addf(&text, "racks:\n");
	for (int rack = 0; rack <= LINKS_HOSTS; rack++)
		buf_addf(&text, "  r%d: 1\n", rack);
	write_text("links", text.data);
	assert_int_equal(links_load_classes(&links, NULL, "links", NULL, &problems, &err), -1);
	assert_string_equal(err.text, "links: the hosts have 4097 different combinations of rack, "
				      "rates and delay; the limit is 4096");
	problems_release(&problems);
	buf_release(&text);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(classes_do_not_change_plans),
		cmocka_unit_test(pairs_grow_with_the_racks_and_the_index_with_the_hosts),
		cmocka_unit_test(index_agrees_with_a_scan_of_arbitrary_segments),
		cmocka_unit_test(too_many_hosts_or_classes_are_refused_once),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
