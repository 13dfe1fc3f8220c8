/* Bit widths for unequal links, judged by the flow model. */
/* tags: quick */
#include "tests/support/unit.h"

#include <math.h>

#include "lib/base/memory.h"
#include "lib/links/flow.h"
#include "lib/links/links.h"
#include "lib/plan/plan_bits.h"
#include "runtime/device/rng.h"

enum { HOSTS = 4 };

static const int one_each[HOSTS] = { 0, 1, 2, 3 };

/* `from` and `to` are bit masks of hosts. */
static void add_segment(struct links *links, double rate, unsigned from, unsigned to)
{
	struct link_segment *segment = links_add_segment(links, "segment", rate);

	for (size_t h = 0; h < HOSTS; h++) {
		segment->from[h] = from >> h & 1;
		segment->to[h] = to >> h & 1;
	}
}

static struct links star(const double *up, const double *down)
{
	struct links links;

	links_init(&links, (const char *const[]){ "a", "b", "c", "d" }, HOSTS);
	for (size_t h = 0; h < HOSTS; h++) {
		add_segment(&links, up[h], 1u << h, ~(1u << h));
		add_segment(&links, down[h], ~(1u << h), 1u << h);
		for (size_t to = 0; to < HOSTS; to++)
			if (to != h)
				links_pair(&links, h, to)->bytes_per_s = fmin(up[h], down[to]);
	}
	return links;
}

static const double fast[HOSTS] = { 1000, 1000, 1000, 1000 };

static void expect(struct links *links, const int *host_of, int world, const int *wanted)
{
	int bits[2 * HOSTS];

	plan_bits(links, host_of, world, 4, 8, bits);
	for (int rank = 0; rank < world; rank++)
		assert_int_equal(bits[rank], wanted[rank]);
	links_release(links);
}

static void unequal_uplinks_finish_together(void **state)
{
	struct links links = star((double[]){ 40, 50, 60, 80 }, fast);
	struct flow_net *net = flow_net_new(&links);
	struct flow_hop hops[HOSTS * (HOSTS - 1)];
	struct flow flows[ARRAY_SIZE(hops)];
	double finish[ARRAY_SIZE(hops)];
	int bits[HOSTS];

	(void)state;
	plan_bits(&links, one_each, HOSTS, 4, 8, bits);
	for (int i = 0; i < (int)ARRAY_SIZE(hops); i++) {
		hops[i] = (struct flow_hop){ i % HOSTS, (i + 1 + i / HOSTS) % HOSTS };
		flows[i] = (struct flow){ &hops[i], 1, bits[i % HOSTS] / 8.0, INFINITY };
	}
	flow_finish(net, flows, ARRAY_SIZE(flows), finish);
	for (size_t i = 0; i < ARRAY_SIZE(flows); i++)
		assert_true(fabs(finish[i] - 3 * 0.5 / 40) < 1e-9);
	flow_net_free(net);
	expect(&links, one_each, HOSTS, (int[]){ 4, 5, 6, 8 });
}

static void no_extra_bits_cross_a_shared_bottleneck(void **state)
{
	struct links links = star(fast, fast);

	(void)state;
	add_segment(&links, 50, 0x3, 0xc); /* the uplink of a rack with a and b */
	expect(&links, one_each, HOSTS, (int[]){ 4, 4, 8, 8 });
	links = star(fast, (double[]){ 1000, 50, 1000, 1000 });
	expect(&links, one_each, HOSTS, (int[]){ 4, 8, 4, 4 });
}

static void ranks_of_a_host_share_its_link(void **state)
{
	struct links links = star((double[]){ 60, 60, 60, 1 }, fast);

	(void)state;
	/* Host a sends 6 messages, b 6 and c 4; d has no rank. */
	expect(&links, (int[]){ 0, 0, 1, 1, 2 }, 5, (int[]){ 4, 4, 4, 4, 6 });
	links = star(fast, fast);
	expect(&links, (int[]){ 1, 1, 1 }, 3, (int[]){ 4, 4, 4 });
}

static void unknown_links_get_no_extra_bits(void **state)
{
	struct links links;

	(void)state;
	links_init(&links, (const char *const[]){ "a", "b", "c" }, 3);
	expect(&links, one_each, 3, (int[]){ 4, 4, 4 });
	links_init(&links, (const char *const[]){ "a", "b", "c" }, 3);
	links_pair(&links, 0, 1)->bytes_per_s = links_pair(&links, 0, 2)->bytes_per_s = 10;
	links_pair(&links, 1, 0)->bytes_per_s = links_pair(&links, 1, 2)->bytes_per_s = 100;
	links_pair(&links, 2, 0)->bytes_per_s = 100;
	expect(&links, one_each, 3, (int[]){ 4, 8, 4 });
}

static void extra_bits_never_lengthen_the_exchange(void **state)
{
	static const int host_of[] = { 0, 0, 1, 2, 3, 3, 3 };
	int bits[ARRAY_SIZE(host_of)], world = ARRAY_SIZE(host_of), widened = 0;

	(void)state;
	for (uint64_t seed = 0; seed < 300; seed++) {
		struct rng rng = rng_make(seed, RNG_DATA, 0, 0);
		double rates[2 * HOSTS + 1], before;
		struct links links;

		for (size_t i = 0; i < ARRAY_SIZE(rates); i++)
			rates[i] = 100 * exp(0.7 * rng_normal(&rng, i));
		links = star(rates, rates + HOSTS);
		add_segment(&links, 2 * rates[2 * HOSTS], 0x3, 0xc);
		plan_bits(&links, host_of, world, 3, 7, bits);
		before = 3 * plan_bits_seconds(&links, host_of, world, NULL);
		assert_true(plan_bits_seconds(&links, host_of, world, bits) <= 1.00001 * before);
		for (int rank = 0; rank < world; rank++) {
			assert_in_range(bits[rank], 3, 7);
			widened += bits[rank] > 3;
		}
		links_release(&links);
	}
	assert_true(widened > 300);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(unequal_uplinks_finish_together),
		cmocka_unit_test(no_extra_bits_cross_a_shared_bottleneck),
		cmocka_unit_test(ranks_of_a_host_share_its_link),
		cmocka_unit_test(unknown_links_get_no_extra_bits),
		cmocka_unit_test(extra_bits_never_lengthen_the_exchange),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
