/* Racks and plans do not depend on the order of the hosts. */
/* tags: quick */
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/draw.h"
#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/links/segment_index.h"
#include "lib/plan/choice_search.h"
#include "lib/plan/plan.h"
#include "lib/plan/plan_layout.h"
#include "lib/protocol/rank_plan.h"
#include "tests/support/rack_links.h"

enum { MOST = 12, NETWORKS = 40 };

/* Two or three racks of two to four hosts. If `rough`, some segments and pairs are slower. */
static struct links random_network(uint64_t seed, bool rough)
{
	const struct draw draw = { .seed = seed };
	size_t sizes[3], racks = 2 + draw_below(&draw, 0, 2);
	struct links links;

	for (size_t r = 0; r < racks; r++)
		sizes[r] = 2 + draw_below(&draw, 1 + r * (seed % 2), 3);
	links = racks_of(sizes, racks, 25e6, 1e6 * (double)(1 + draw_below(&draw, 5, 20)));
	set_rtt(&links, 1e-4 * (double)(1 << draw_below(&draw, 6, 10)));
	for (size_t s = 0; rough && s < links.segment_count; s++)
		links.segments[s].bytes_per_s /= 1 + 0.01 * (double)draw_below(&draw, 10 + s, 100);
	for (size_t i = 0; rough && i < links.hosts * links.hosts; i++)
		if (i % (links.hosts + 1) != 0 && draw_below(&draw, 100 + i, 8) == 0)
			links.pairs[i].bytes_per_s = 2e6;
	return links;
}

/* Seed 0 keeps the order. */
static struct rank_plan shuffled(const struct links *links, uint64_t seed, size_t slots)
{
	int hosts = (int)links->hosts;
	SCOPED(partition_release)
	struct partition order =
		seed ? partition_random(hosts, 1, seed, 0) : partition_flat(hosts, NULL);
	struct rank_plan network = { 0 };
	const char *names[MOST];
	size_t ranks[MOST];

	for (int i = 0; i < hosts; i++) {
		names[i] = links->names[order.ranks[i]];
		ranks[i] = slots;
	}
	assert_int_equal(links_select(&network.links, links, names, links->hosts, IGNORE_ERROR), 0);
	network.host_of = rank_plan_spread(ranks, links->hosts, &network.world);
	return network;
}

static void add_groups(const struct rank_plan *network, const struct partition *groups,
		       struct buf *out)
{
	const int *ranks = groups->ranks;

	PARTITION_GROUPS (groups, g, ranks) {
		for (int i = 0; i < groups->sizes[g]; i++)
			buf_addf(out, "%s ", network->links.names[network->host_of[ranks[i]]]);
		buf_addf(out, "| ");
	}
}

static void add_plan(const struct rank_plan *network, const struct plan *plan, struct buf *out)
{
	bool has_groups = plan->kind == PLAN_DS_SYNC || plan->kind == PLAN_HIERARCHICAL;

	for (int p = 0; has_groups && p < plan->schedule.phases; p++)
		add_groups(network, &plan->schedule.phase[p], out);
}

/* The chosen plan, and the best of each kind. */
static char *describe_plans(const struct rank_plan *network, uint64_t seed)
{
	struct plan_env env = { .links = &network->links,
				.host_of = network->host_of,
				.world = network->world,
				.bytes = seed % 3 ? 2e5 : 2e7,
				.compute_s = 0.001,
				.consensus_period = 8,
				.islands = true,
				.adam = seed % 5 == 0,
				.search_s = network->world <= 6 ? 1e9 : 0 };
	SCOPED(plan_list_release) struct plan_list list = { 0 };
	struct buf text = { 0 };

	assert_int_equal(plan_build(&list, &env, IGNORE_ERROR), 0);
	buf_addf(&text, "%s\n", plan_kind_name(list.plans[0].kind));
	for (enum plan_kind kind = PLAN_RING; kind <= PLAN_LOCAL_SGD; kind++)
		for (const struct plan *plan = list.plans; plan < list.plans + list.count; plan++) {
			if (plan->kind != kind || plan->on_request)
				continue;
			buf_addf(&text, "\n%s %.10g ", plan_kind_name(kind), plan_seconds(plan));
			add_plan(network, plan, &text);
			break;
		}
	return buf_take(&text);
}

static char *describe_choice(const struct rank_plan *network, uint64_t seed)
{
	double compute_s[2 * MOST];
	struct choice_env env = { .links = &network->links,
				  .host_of = network->host_of,
				  .world = network->world,
				  .compute_s = compute_s,
				  .bytes = 4e6,
				  .bucket_bytes = 1 << 20,
				  .fewest = seed % 3 == 0,
				  .most = (enum choice_level)(seed % CHOICE_LEVELS) };
	SCOPED(choices_release) struct choices choices = { 0 };
	struct buf text = { 0 };

	for (int rank = 0; rank < env.world; rank++)
		compute_s[rank] = 0.2;
	choice_search(&choices, &env);
	buf_addf(&text, "level %d, %.10g, exact %.10g ", choices.entries[0].level,
		 choices.entries[0].step_s, choices.entries[0].exact_s);
	if (choices.entries[0]
		    .keeps) /* the plan numbers only the kept ranks, and equal hosts tie */
		buf_addf(&text, "%s", strchr(choices.entries[0].summary, ' '));
	else
		add_plan(network, &choices.entries[0].plan, &text);
	return buf_take(&text);
}

static void assert_invariant(char *(*describe)(const struct rank_plan *network, uint64_t seed),
			     bool rough)
{
	for (uint64_t seed = 0; seed < NETWORKS; seed++) {
		SCOPED(links_release) struct links links = random_network(seed, rough);
		size_t slots = seed % 7 == 6 ? 2 : 1;
		SCOPED(rank_plan_release) struct rank_plan given = shuffled(&links, 0, slots);
		SCOPED_FREE char *expected = describe(&given, seed);

		for (uint64_t round = 1; round <= 3; round++) {
			SCOPED(rank_plan_release)
			struct rank_plan other = shuffled(&links, 4 * seed + round, slots);
			SCOPED_FREE char *found = describe(&other, seed);

			if (strcmp(found, expected) != 0)
				fail_msg("seed %d: %s\ninstead of %s", (int)seed, found, expected);
		}
	}
}

static void plans_are_equal_for_every_order_of_the_hosts(void **state)
{
	(void)state;
	assert_invariant(describe_plans, false);
	assert_invariant(describe_plans, true);
}

static void decisions_of_auto_are_equal_for_every_order_of_the_hosts(void **state)
{
	(void)state;
	assert_invariant(describe_choice, false);
	assert_invariant(describe_choice, true);
}

static void assert_racks(const struct links *links, const char *expected)
{
	for (uint64_t seed = 0; seed < 8; seed++) {
		SCOPED(rank_plan_release) struct rank_plan network = shuffled(links, seed, 1);
		SCOPED(segment_index_release)
		struct segment_index index = segment_index_new(&network.links);
		SCOPED_FREE double *rates = segment_index_rates(&index);
		SCOPED(plan_layout_release)
		struct plan_layout layout =
			plan_layout_new(&index, rates, network.host_of, network.world);
		SCOPED_BUF struct buf text = { 0 };

		add_groups(&network, &layout.rack, &text);
		assert_string_equal(buf_text(&text), expected);
	}
}

static void racks_are_found_from_segments_or_from_pairs(void **state)
{
	static const size_t sizes[] = { 5, 2, 1 };
	SCOPED(links_release) struct links links = racks_of(sizes, 3, 25e6, 3e6);

	(void)state;
	assert_racks(&links, "h0 h1 h2 h3 h4 | h5 h6 | h7 | ");
	for (size_t i = 0; i < links.hosts * links.hosts; i++)
		links.pairs[i].bytes_per_s = links_rate(&links, i / links.hosts, i % links.hosts);
	while (links.segment_count)
		links_drop_segment(&links, 0);
	assert_racks(&links, "h0 h1 h2 h3 h4 | h5 h6 | h7 | ");
}

static void ranks_that_share_hosts_are_grouped_by_host_and_by_rack(void **state)
{
	SCOPED(links_release) struct links links = racks_of((size_t[]){ 3, 2 }, 2, 25e6, 1e6);
	SCOPED(rank_plan_release) struct rank_plan network = shuffled(&links, 1, 2);
	struct plan_env env = { .links = &network.links,
				.host_of = network.host_of,
				.world = network.world,
				.bytes = 1e6,
				.consensus_period = 1 };
	SCOPED(plan_list_release) struct plan_list list = { 0 };
	SCOPED_BUF struct buf names = { 0 };

	(void)state;
	assert_int_equal(plan_build(&list, &env, IGNORE_ERROR), 0);
	for (size_t i = 0; i < list.count; i++)
		buf_addf(&names, "%s;", list.plans[i].name);
	assert_non_null(strstr(names.data, "hierarchical, 2 racks;"));
	assert_non_null(strstr(names.data, "hierarchical, 5 hosts;"));
}

static void slow_hosts_on_one_switch_are_alone(void **state)
{
	SCOPED(links_release) struct links links = racks_of((size_t[]){ 5 }, 1, 25e6, 0);

	(void)state;
	for (size_t s = 0; s < 4; s++)
		links.segments[s].bytes_per_s = 1e6;
	assert_racks(&links, "h0 | h1 | h2 h3 h4 | ");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(plans_are_equal_for_every_order_of_the_hosts),
		cmocka_unit_test(decisions_of_auto_are_equal_for_every_order_of_the_hosts),
		cmocka_unit_test(racks_are_found_from_segments_or_from_pairs),
		cmocka_unit_test(ranks_that_share_hosts_are_grouped_by_host_and_by_rack),
		cmocka_unit_test(slow_hosts_on_one_switch_are_alone),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
