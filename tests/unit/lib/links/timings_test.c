/* Links inferred from timings that the flow model computes for a known network. */
#include "tests/support/unit.h"

#include <math.h>

#include "lib/links/flow.h"
#include "lib/links/host_tree.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"
#include "lib/links/timings.h"

enum { MOST = 8 };
static const char *const names[MOST] = { "a", "b", "c", "d", "e", "f", "g", "h" };
static const int identity[MOST] = { 0, 1, 2, 3, 4, 5, 6, 7 };
static const double MBIT = 125e3;

struct network {
	struct links truth, found;
	double burst_bytes; /* of each host, sent at once */
	size_t stalled;	    /* from 1: a round in which host 1 receives 80 ms late */
	double jitter_s;
	double seconds; /* of all rounds */
};

/* Limits the traffic from and to the hosts in the bit mask. */
static void add_link(struct network *network, unsigned hosts, double rate)
{
	for (unsigned up = 0; up < 2; up++) {
		struct link_segment *segment = links_add_segment(&network->truth, "link", rate);

		for (size_t h = 0; h < network->truth.hosts; h++) {
			segment->from[h] = (hosts >> h & 1) == up;
			segment->to[h] = !segment->from[h];
		}
	}
}

static struct network network_new(size_t hosts, double rate, double rtt_s)
{
	struct network network = { 0 };

	links_init(&network.truth, names, hosts);
	links_init(&network.found, names, hosts);
	for (size_t h = 0; h < hosts; h++)
		add_link(&network, 1u << h, rate);
	for (size_t p = 0; p < hosts * hosts; p++)
		network.truth.pairs[p].rtt_s = rtt_s;
	return network;
}

/* The clock of host h is 1000 h seconds ahead. */
static void simulate(struct network *network, struct timings *t, struct timings_round *round)
{
	struct flow_net *net = flow_net_new(&network->truth);
	struct flow_hop hops[MOST * MOST];
	struct flow flows[MOST * MOST];
	double finish[MOST * MOST], longest;
	size_t n = t->hosts, count = 0;
	double burst = network->burst_bytes / (double)(round->sparse ? 1 : n - 1);

	for (size_t p = 0; p < n * n; p++) {
		if (!round->bytes[p])
			continue;
		hops[count] = (struct flow_hop){ (int)(p / n), (int)(p % n) };
		flows[count] = (struct flow){ &hops[count], 1,
					      fmax((double)round->bytes[p] - burst, 1), INFINITY };
		count++;
	}
	longest = flow_finish(net, flows, count, finish);
	for (size_t f = 0; f < count; f++) {
		size_t from = (size_t)hops[f].from, to = (size_t)hops[f].to, p = from * n + to;

		t->delay[p] =
			network->truth.pairs[p].rtt_s / 2 + 1000 * ((double)to - (double)from);
		round->start[from] = network->seconds + 1000 * (double)from;
		round->arrival[p] = round->start[from] + t->delay[p] + finish[f] +
				    (to == 1 && t->count == network->stalled ? 0.08 : 0);
	}
	t->jitter_s = network->jitter_s;
	network->seconds += longest + network->truth.pairs[1].rtt_s;
	flow_net_free(net);
}

/* Checks every pair and the number of racks, and releases the network. */
static void check(struct network *network, double tolerance, int racks)
{
	size_t n = network->truth.hosts;
	struct timings_round *round;
	struct host_tree tree;
	struct timings timings;

	timings_init(&timings, n);
	while ((round = timings_next(&timings, 0.3)))
		simulate(network, &timings, round);
	timings_infer(&timings, identity, &network->found);
	for (size_t p = 0; p < n * n; p++) {
		const struct link_pair *pair = &network->found.pairs[p];
		double rate = links_rate(&network->truth, p / n, p % n);

		if (p / n == p % n)
			continue;
		assert_true(fabs(pair->bytes_per_s / rate - 1) <= tolerance);
		assert_true(fabs(pair->rtt_s - network->truth.pairs[p].rtt_s) < 1e-6);
	}
	tree = host_tree_new(&network->found);
	assert_int_equal(tree.count - tree.root - 1, racks);
	host_tree_release(&tree);
	timings_release(&timings);
	links_release(&network->truth);
	links_release(&network->found);
}

static void equal_links_are_measured_within_the_budget(void **state)
{
	(void)state;
	for (size_t hosts = 2; hosts <= MOST; hosts++) {
		struct network home = network_new(hosts, 20 * MBIT, 0.03);
		struct network slow = network_new(hosts, MBIT, 0.03);

		check(&home, 0.01, 0);
		check(&slow, 0.01, 0);
		assert_true(home.seconds < 0.35 && slow.seconds < 1);
	}
}

static void slow_hosts_stay_outside_the_rack(void **state)
{
	(void)state;
	for (int slow = 1; slow <= 2; slow++) {
		struct network wifi = network_new(7, 1000 * MBIT, 1e-3);

		for (int h = 0; h < slow; h++)
			add_link(&wifi, 4u << h, 20 * MBIT);
		check(&wifi, 0.1, 1);
	}
}

static void unequal_racks_are_found_in_any_order(void **state)
{
	struct network racks = network_new(8, 1000 * MBIT, 1e-3);

	(void)state;
	add_link(&racks, 1 | 8 | 64, 50 * MBIT);
	check(&racks, 0.1, 2);
}

static void limits_of_pairs_are_not_taken_for_shared_links(void **state)
{
	struct network windows = network_new(5, 1000 * MBIT, 0.2);

	(void)state;
	for (size_t p = 0; p < 25; p++)
		windows.truth.pairs[p].bytes_per_s = 30 * MBIT;
	check(&windows, 0.01, 0);
	assert_true(windows.seconds < 1.1);
}

static void a_stalled_round_changes_little(void **state)
{
	(void)state;
	for (size_t round = 1; round <= 4; round++) {
		struct network office = network_new(4, 10 * MBIT, 1e-3);

		office.stalled = round;
		check(&office, 0.3, 0);
	}
}

static void jitter_lengthens_the_rounds_up_to_threefold(void **state)
{
	double seconds[2];

	(void)state;
	for (size_t busy = 0; busy < 2; busy++) {
		struct network office = network_new(4, 10 * MBIT, 1e-3);

		office.jitter_s = (double)busy;
		check(&office, 0.01, 0);
		seconds[busy] = office.seconds;
	}
	assert_true(seconds[1] > 2 * seconds[0] && seconds[1] < 3 * seconds[0]);
}

static void a_burst_is_not_taken_for_the_rate(void **state)
{
	struct network shaped = network_new(4, 10 * MBIT, 1e-3);

	(void)state;
	shaped.burst_bytes = 32 << 10;
	check(&shaped, 0.25, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(equal_links_are_measured_within_the_budget),
		cmocka_unit_test(slow_hosts_stay_outside_the_rack),
		cmocka_unit_test(unequal_racks_are_found_in_any_order),
		cmocka_unit_test(limits_of_pairs_are_not_taken_for_shared_links),
		cmocka_unit_test(a_stalled_round_changes_little),
		cmocka_unit_test(jitter_lengthens_the_rounds_up_to_threefold),
		cmocka_unit_test(a_burst_is_not_taken_for_the_rate),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
