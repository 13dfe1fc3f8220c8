/* Cycle times, and the overlays that are chosen by them. */
#include "tests/support/unit.h"

#include <math.h>

#include "lib/base/buf.h"
#include "lib/links/links.h"
#include "runtime/device/rng.h"
#include "runtime/sync/gossip/overlay.h"
#include "tests/support/graph.h"

enum { MOST = 7 };

static const char *const names[MOST] = { "a", "b", "c", "d", "e", "f", "g" };
static const int host_of[MOST] = { 0, 1, 2, 3, 4, 5, 6 };

/* Returns the greatest mean of the simple cycles that continue a path from `start` to `at`. */
static double brute_force(const struct graph *graph, const double *weights, int start, int at,
			  unsigned seen, double sum, int length)
{
	double most = -INFINITY;

	for (int e = graph->first[at]; e < graph->first[at + 1]; e++) {
		int to = graph->ends[e];

		if (to == start)
			most = fmax(most, (sum + weights[e]) / (length + 1));
		else if (!(seen >> to & 1))
			most = fmax(most, brute_force(graph, weights, start, to, seen | 1u << to,
						      sum + weights[e], length + 1));
	}
	return most;
}

static void karp_agrees_with_brute_force(void **state)
{
	(void)state;
	for (uint64_t seed = 0; seed < 300; seed++) {
		struct graph graph =
			graph_directed_random(2 + (int)(seed % 6), 0.1 * (double)(seed % 5), seed);
		struct rng rng = rng_make(seed, RNG_DATA, 0, 0);
		double weights[MOST * MOST], most = -INFINITY;

		for (size_t e = 0; e < MOST * MOST; e++)
			weights[e] = rng_normal(&rng, e);
		for (int v = 0; v < graph.count; v++)
			most = fmax(most, brute_force(&graph, weights, v, v, 0, 0, 0));
		assert_true(fabs(graph_cycle_mean(&graph, weights) - most) < 1e-12);
		graph_release(&graph);
	}
}

/* Sites at random places in a square, with 1 MB/s between them and an interface of `nic` B/s. */
static void make_sites(struct links *links, size_t hosts, uint64_t seed, double side_s, double nic)
{
	struct rng rng = rng_make(seed, RNG_DATA, 0, 0);

	links_init(links, names, hosts);
	for (size_t a = 0; a < hosts; a++) {
		struct link_segment *up = links_add_segment(links, names[a], nic);

		up->from[a] = true;
		for (size_t b = 0; b < hosts; b++) {
			up->to[b] = a != b;
			links_pair(links, a, b)->bytes_per_s = 1e6;
			links_pair(links, a, b)->rtt_s =
				side_s *
				hypot(rng_uniform(&rng, 2 * a) - rng_uniform(&rng, 2 * b),
				      rng_uniform(&rng, 2 * a + 1) - rng_uniform(&rng, 2 * b + 1));
		}
	}
}

static double time_of(const struct overlay_env *env, enum overlay_kind kind)
{
	struct graph graph = overlay_build(env, kind, NULL);
	double cycle_s = overlay_cycle_time(env, &graph);

	assert_int_equal(graph.count, env->world);
	assert_true(graph_is_connected(&graph));
	assert_true(env->directed || graph_is_undirected(&graph));
	graph_release(&graph);
	return cycle_s;
}

static void the_edges_of_a_host_share_its_bandwidth(void **state)
{
	struct links links;
	struct overlay_env env = { &links, host_of, MOST, 1e6, true };

	(void)state;
	make_sites(&links, MOST, 0, 0, 1e6);
	assert_true(fabs(time_of(&env, OVERLAY_TOUR) - 1) < 1e-12);
	assert_true(fabs(time_of(&env, OVERLAY_TREE) - 2) < 1e-12);
	assert_true(fabs(time_of(&env, OVERLAY_STAR) - (6 + 1) / 2.0) < 1e-12);
	env.directed = false;
	assert_true(fabs(time_of(&env, OVERLAY_TOUR) - 2) < 1e-12);
	links_release(&links);
}

static void the_fastest_overlay_is_the_best_candidate(void **state)
{
	(void)state;
	for (uint64_t seed = 0; seed < 140; seed++) {
		struct links links;
		struct overlay_env env = { &links, host_of, 1 + (int)(seed % MOST), 1e5, seed & 1 };
		bool shares = seed & 2;
		double least = INFINITY;

		make_sites(&links, (size_t)env.world, seed, 1, shares ? 1e6 : 1e12);
		for (enum overlay_kind kind = 0; kind < OVERLAY_FASTEST; kind++)
			least = fmin(least, time_of(&env, kind));
		assert_true(fabs(time_of(&env, OVERLAY_FASTEST) - least) < 1e-8);
		/* The paper proves that the tree is optimal in this case. */
		if (!shares && !env.directed)
			assert_true(fabs(time_of(&env, OVERLAY_MST) - least) < 1e-8);
		links_release(&links);
	}
}

static void unmeasured_links_and_shared_hosts_give_finite_times(void **state)
{
	const int shared[] = { 0, 0, 1, 1, 2 };
	struct links links;
	struct overlay_env env = { &links, shared, 5, 1e6, false };
	struct buf text = { 0 };
	struct graph graph;

	(void)state;
	links_init(&links, names, 3);
	assert_true(time_of(&env, OVERLAY_FASTEST) == 0);
	links_pair(&links, 0, 1)->bytes_per_s = 5e5;
	assert_true(time_of(&env, OVERLAY_FASTEST) == 2);
	env.links = NULL;
	graph = overlay_build(&env, OVERLAY_FASTEST, &text);
	assert_string_equal(buf_text(&text), "tour overlay, assuming equal links");
	assert_int_equal(graph.first[5], 10);
	graph_release(&graph);
	buf_release(&text);
	links_release(&links);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(karp_agrees_with_brute_force),
		cmocka_unit_test(the_edges_of_a_host_share_its_bandwidth),
		cmocka_unit_test(the_fastest_overlay_is_the_best_candidate),
		cmocka_unit_test(unmeasured_links_and_shared_hosts_give_finite_times),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
