/* Allreduce along a spanning tree, on every transport. */
/* tags: threads */
#include "tests/support/unit.h"

#include "runtime/coll/coll.h"
#include "runtime/coll/coll_volume.h"
#include "tests/support/cluster.h"

enum { WORLD = 5, LARGE = 20011 };

static const struct coll_cost slow = { .alpha_s = 1e-4, .beta_s = 1e-6 }; /* has short lanes */

static float value_of(int rank, size_t i)
{
	return 1.0f / (float)(1 + i * 7 % 1009 + (size_t)rank);
}

static float sum_below(const int *parents, int rank, size_t i)
{
	float sum = value_of(rank, i);

	for (int child = 0; child < WORLD; child++)
		if (child != rank && parents[child] == rank)
			sum += sum_below(parents, child, i);
	return sum;
}

static void check_sum(struct net *net, const struct group *group, size_t count)
{
	uint64_t before = net_payload_sent(net);
	float *x = xcalloc(count, sizeof(*x));
	struct error err;

	for (size_t i = 0; i < count; i++)
		x[i] = value_of(net_rank(net), i);
	cluster_must(coll_allreduce(net, group, COLL_SPANNING_TREE, x, count, &err), &err);
	for (size_t i = 0; i < count; i++)
		assert(x[i] == sum_below(group->parents, 2, i));
	assert(net_payload_sent(net) - before ==
	       coll_allreduce_volume(net, group, COLL_SPANNING_TREE, count));
	free(x);
}

static void summing_body(int rank, struct net *net, void *arg)
{
	static const int trees[][WORLD] = { { 2, 2, 2, 2, 2 },
					    { 1, 2, 2, 0, 3 },
					    { 4, 4, 2, 2, 2 } };
	static const int order[WORLD] = { 3, 1, 4, 0, 2 };
	static const size_t counts[] = { 0, 1, 1024, 1025, LARGE };
	struct group group = { .ranks = order, .count = WORLD, .cost = &slow };

	(void)arg;
	group.index = group_index(&group, rank);
	for (size_t t = 0; t < ARRAY_SIZE(trees); t++) {
		group.parents = trees[t];
		for (size_t i = 0; i < ARRAY_SIZE(counts); i++)
			check_sum(net, &group, counts[i]);
	}
}

static void all_ranks_get_the_sum_in_the_order_of_the_tree(void **state)
{
	(void)state;
	cluster_run_every(WORLD, 0, summing_body, NULL);
}

static void failing_body(int rank, struct net *net, void *arg)
{
	int ranks[WORLD];
	struct group group = group_world(ranks, WORLD, rank);
	float *x = xcalloc(LARGE, sizeof(*x));
	struct error err;

	(void)arg;
	group.parents = (const int[]){ 4, 4, 2, 2, 2 };
	if (rank == 0)
		net_abort(net, "lost");
	else
		assert(coll_allreduce(net, &group, COLL_SPANNING_TREE, x, LARGE, &err) < 0);
	free(x);
}

static void a_lost_leaf_fails_the_sum_on_all_ranks(void **state)
{
	(void)state;
	cluster_run("inproc", WORLD, failing_body, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(all_ranks_get_the_sum_in_the_order_of_the_tree),
		cmocka_unit_test(a_lost_leaf_fails_the_sum_on_all_ranks),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
