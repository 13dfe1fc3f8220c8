/* The collective that measures links; only properties that do not depend on speed. */
/* tags: threads */
#include "tests/support/unit.h"

#include <math.h>

#include "lib/links/links.h"
#include "runtime/coll/coll.h"
#include "runtime/coll/coll_links.h"
#include "tests/support/cluster.h"

enum { WORLD = 5, HOSTS = 4 };
static const char *const names[HOSTS] = { "a", "unused", "b", "c" };
static const int host_of[WORLD] = { 2, 0, 2, 3, 0 };
static struct links found[WORLD];

static int measure(int rank, struct net *net, struct error *err)
{
	int ranks[WORLD];
	struct group world = group_world(ranks, net_world(net), rank);

	links_release(&found[rank]);
	links_init(&found[rank], names, HOSTS);
	if (coll_links(net, &world, host_of, COLL_LINKS_BUDGET_S, &found[rank], err) < 0)
		return -1;
	return coll_barrier(net, &world, err);
}

static void measure_body(int rank, struct net *net, void *arg)
{
	struct error err;

	(void)arg;
	cluster_must(measure(rank, net, &err), &err);
}

static void check_found(void)
{
	for (size_t p = 0; p < HOSTS * HOSTS; p++) {
		const struct link_pair *pair = &found[0].pairs[p];

		if (p / HOSTS == p % HOSTS || p / HOSTS == 1 || p % HOSTS == 1)
			assert_true(isnan(pair->bytes_per_s) && isnan(pair->rtt_s));
		else
			assert_true(pair->bytes_per_s > 0 && isfinite(pair->bytes_per_s) &&
				    pair->rtt_s >= 0 && pair->rtt_s < 60);
	}
	assert_int_equal(found[0].segment_count, 6);
	assert_string_equal(found[0].segments[0].name, "b.up");
	assert_true(link_crosses(&found[0].segments[0], 2, 3));
	assert_memory_equal(found[3].pairs, found[0].pairs, HOSTS * HOSTS * sizeof(*found->pairs));
	assert_int_equal(found[2].segment_count, 0);
}

static void the_first_ranks_of_all_hosts_find_the_same_links(void **state)
{
	(void)state;
	cluster_run("tcp", WORLD, measure_body, NULL);
	check_found();
	cluster_run("tcp streams=4", WORLD, measure_body, NULL);
	check_found();
	cluster_run_emulated(WORLD, 0, measure_body, NULL);
	check_found();
}

static void a_single_host_has_no_links(void **state)
{
	(void)state;
	cluster_run("inproc", 1, measure_body, NULL);
	assert_int_equal(found[0].segment_count, 0);
}

static void failure_body(int rank, struct net *net, void *arg)
{
	struct error err;

	(void)arg;
	if (rank == 1)
		net_inject(net, (struct net_fault){ .fail_after = 7 });
	assert(measure(rank, net, &err) < 0);
	assert(found[rank].segment_count == 0);
}

static void a_lost_rank_fails_all_ranks(void **state)
{
	(void)state;
	cluster_run("tcp", WORLD, failure_body, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_first_ranks_of_all_hosts_find_the_same_links),
		cmocka_unit_test(a_single_host_has_no_links),
		cmocka_unit_test(a_lost_rank_fails_all_ranks),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
