/* The model of what an allreduce costs, and the measurement that feeds it. */
#include "tests/support/unit.h"

#include <math.h>

#include "runtime/coll/coll.h"
#include "runtime/coll/coll_cost.h"
#include "runtime/coll/coll_measure.h"
#include "tests/support/cluster.h"

static const struct coll_cost lan = { .alpha_s = 100e-6, .beta_s = 8e-9, .message_s = 10e-6 };

static void predictions_follow_the_formulas(void **state)
{
	double all = (1 << 20) * lan.beta_s, alpha = lan.alpha_s, more = lan.message_s;

	(void)state;
	/* Adding is a small part of it. */
	assert_true(fabs(coll_cost_ring(&lan, 4, 1 << 20) - 6 * alpha - all * 6 / 4) < 0.01 * all);
	assert_true(fabs(coll_cost_direct(&lan, 4, 1 << 20) - 2 * (alpha + 2 * more) -
			 all * 6 / 4) < 0.02 * all);
	assert_true(fabs(coll_cost_flat(&lan, 4, 1 << 20) - alpha - 2 * more - all * 3) <
		    0.08 * all);
}

static void many_ranks_exchange_small_vectors_in_doubling_steps(void **state)
{
	struct coll_cost busy = lan;

	(void)state;
	assert_false(coll_cost_doubles(&lan, 8));  /* 300 us, not 160 */
	assert_true(coll_cost_doubles(&lan, 128)); /* 700 us, not 1360 */
	busy.message_s = busy.alpha_s;		   /* ranks that share CPUs */
	assert_false(coll_cost_doubles(&busy, 2));
	for (int n = 4; n <= 64; n++)
		assert_true(coll_cost_doubles(&busy, n));
}

static int rank_of(enum coll_algorithm algorithm)
{
	return algorithm == COLL_FLAT ? 0 : algorithm == COLL_DIRECT ? 1 : 2;
}

static void the_larger_a_vector_the_fewer_bytes_are_sent(void **state)
{
	(void)state;
	for (int n = 3; n <= 64; n++) {
		int last = 0;

		assert_int_equal(coll_cost_best(&lan, n, 4), COLL_FLAT);
		assert_int_equal(coll_cost_best(&lan, n, (size_t)1 << 30), COLL_RING);
		for (size_t bytes = 4; bytes <= (size_t)1 << 30; bytes *= 2) {
			int now = rank_of(coll_cost_best(&lan, n, bytes));

			assert_true(now >= last);
			last = now;
		}
	}
}

static void a_longer_way_makes_steps_dearer(void **state)
{
	struct coll_cost far = lan;

	(void)state;
	far.alpha_s = 20e-3;
	assert_int_equal(coll_cost_best(&lan, 8, 256 << 10), COLL_DIRECT);
	assert_int_equal(coll_cost_best(&far, 8, 256 << 10), COLL_FLAT);
}

static void where_bytes_take_the_time_no_ring_is_left_for_a_little_latency(void **state)
{
	struct coll_cost slow = lan;

	(void)state;
	slow.beta_s = 80e-9;
	assert_true(coll_cost_direct(&slow, 8, 940584) < coll_cost_ring(&slow, 8, 940584));
	assert_int_equal(coll_cost_best(&slow, 8, 940584), COLL_RING);
}

static void within_a_host_nothing_goes_round_a_ring(void **state)
{
	struct coll_cost host = lan;

	(void)state;
	host.one_host = true;
	for (int n = 2; n <= 64; n++) {
		assert_int_equal(coll_cost_best(&host, n, (size_t)1 << 30), COLL_DIRECT);
		for (size_t bytes = 4; bytes <= (size_t)1 << 30; bytes *= 2)
			assert_int_not_equal(coll_cost_best(&host, n, bytes), COLL_RING);
	}
}

static void the_window_covers_the_round_trip_within_its_cap(void **state)
{
	struct coll_cost cost = lan;
	const struct group group = { .count = 4, .cost = &cost };

	(void)state;
	for (cost.alpha_s = 0.5e-3; cost.alpha_s <= 0.15; cost.alpha_s *= 2) {
		double product = 2 * cost.alpha_s / cost.beta_s;
		size_t segment = coll_segment(&group);

		assert_true((double)(coll_depth(&group, segment, SIZE_MAX) * segment) >= product);
	}
	cost.beta_s = 1e-11;
	assert_int_equal(coll_depth(&group, 1 << 20, SIZE_MAX), COST_WINDOW_MAX >> 20);
	assert_int_not_equal(coll_cost_best(&cost, 2, COST_WINDOW_MAX + 4), COLL_FLAT);
}

static void a_broadcast_is_a_star_for_latency_and_a_chain_for_bandwidth(void **state)
{
	const struct coll_cost far = { .alpha_s = 0.05, .beta_s = 8e-9 };

	(void)state;
	assert_int_equal(coll_cost_fanout(&far, 8, 1000, 1 << 16), 7);
	assert_int_equal(coll_cost_fanout(&far, 8, 1 << 30, 1 << 16), 1);
}

static void senders_on_a_slow_link_share_a_shallow_queue(void **state)
{
	const double slow = 10e6 / 8;

	(void)state;
	assert_in_range(7 * coll_incast_limit(100e-6, slow, 8), 7 * 2 * 1448, 0.05 * slow);
	assert_true((double)coll_incast_limit(3e-3, slow, 64) >=
		    6e-3 * slow); /* a ring is not slowed */
	assert_int_equal(coll_incast_limit(100e-6, slow, 2), 0);
	assert_int_equal(coll_incast_limit(100e-6, 100 * slow, 8), 0);
}

static struct coll_cost measured[CLUSTER_MAX];

static void measure_body(int rank, struct net *net, void *arg)
{
	int ranks[CLUSTER_MAX];
	struct group world = group_world(ranks, net_world(net), rank);
	struct error err;
	float x = 1;

	(void)arg;
	cluster_must(coll_measure(net, &world, SIZE_MAX, &measured[rank], &err), &err);
	assert(world.cost == &measured[rank]);
	cluster_must(coll_allreduce(net, &world, COLL_AUTO, &x, 1, &err), &err);
	assert(x == (float)world.count);
}

static void all_members_measure_the_same(void **state)
{
	(void)state;
	for (int n = 1; n <= 4; n++) {
		cluster_run("tcp", n, measure_body, NULL);
		assert_true(measured[0].alpha_s > 0 && measured[0].alpha_s < 10);
		assert_true(measured[0].beta_s > 0 && measured[0].beta_s < 1e-3);
		assert_true(measured[0].message_s >= 0 &&
			    measured[0].message_s <= measured[0].alpha_s);
		for (int rank = 1; rank < n; rank++)
			assert_memory_equal(&measured[rank], &measured[0], sizeof(measured[0]));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(predictions_follow_the_formulas),
		cmocka_unit_test(many_ranks_exchange_small_vectors_in_doubling_steps),
		cmocka_unit_test(the_larger_a_vector_the_fewer_bytes_are_sent),
		cmocka_unit_test(a_longer_way_makes_steps_dearer),
		cmocka_unit_test(where_bytes_take_the_time_no_ring_is_left_for_a_little_latency),
		cmocka_unit_test(within_a_host_nothing_goes_round_a_ring),
		cmocka_unit_test(the_window_covers_the_round_trip_within_its_cap),
		cmocka_unit_test(a_broadcast_is_a_star_for_latency_and_a_chain_for_bandwidth),
		cmocka_unit_test(senders_on_a_slow_link_share_a_shallow_queue),
		cmocka_unit_test(all_members_measure_the_same),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
