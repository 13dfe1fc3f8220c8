/* Batches of buckets: the same bits as single buckets, with one wait for the network. */
#include "tests/support/part.h"
#include "tests/support/unit.h"

#include "lib/plan/groups.h"
#include "lib/system/clock.h"
#include "runtime/coll/coll_cost.h"
#include "runtime/compress/core/compress.h"
#include "runtime/exchange/exchange_internal.h"
#include "runtime/sync/core/batch.h"
#include "runtime/sync/core/sync.h"
#include "tests/support/exchange.h"

enum { BLOCK = 3000, STEPS = 3, WORLD = 5, LONG_BLOCK = 12 * EXCHANGE_SEGMENT };

static const struct coll_cost lan = { .alpha_s = 1e-9, .beta_s = 1e-6 };
static const struct coll_cost wan = { .alpha_s = 0.05, .beta_s = 8e-9 };

/* Two bounds split a tensor, and one bucket is shorter than the group. */
static const size_t bounds[] = { BLOCK, 2500, 1701, 1700, 700, 300, 0 };
static const struct coder_span spans[] = { { "first", 0, 700, .rows = 25 },
					   { "second", 700, 1000, .rows = 40 },
					   { "statistic", 1700, 1, .exact = true },
					   { "last", 1701, BLOCK - 1701 } };

struct trial {
	struct part compressor;
	struct exchange_params params;
	enum coll_algorithm algorithm;
	const struct coll_cost *cost;
	size_t batch;		 /* buckets in a call */
	uint64_t digests[WORLD]; /* of each rank's sums and state */
};

static void batches_body(int rank, struct net *net, void *arg)
{
	struct trial *trial = arg;
	struct exchange_env env = { .net = net,
				    .params = trial->params,
				    .algorithm = trial->algorithm,
				    .count = BLOCK,
				    .coder = { .compressor = &trial->compressor,
					       .steps = STEPS,
					       .spans = spans,
					       .span_count = ARRAY_SIZE(spans) } };
	struct exchange *exchange = exchange_new(&env);
	struct partition parts = { .ranks = (int[]){ 4, 1, 0, 3, 2 },
				   .sizes = (int[]){ 1, 3, 1 },
				   .groups = 3 };
	int ranks[CLUSTER_MAX];
	struct group world = group_world(ranks, WORLD, rank);
	struct state_array arrays[STATE_ARRAYS];
	uint64_t digest = DIGEST_START;
	float x[BLOCK];
	struct error err;

	world.cost = trial->cost;
	world.parts = coll_parts_new(&parts);
	for (size_t step = 0; step < STEPS; step++) {
		for (size_t i = 0; i < BLOCK; i++)
			x[i] = element(rank, step, i);
		for (size_t i = 0; i + 1 < ARRAY_SIZE(bounds); i += trial->batch) {
			struct buckets batch = { x, bounds + i, trial->batch };

			cluster_must(exchange_sum_buckets(exchange, &world, step, &batch, &err),
				     &err);
		}
		digest = digest_extend(digest, x, BLOCK);
	}
	for (size_t i = exchange_state(exchange, arrays); i-- > 0;)
		digest = digest_extend(digest, arrays[i].x, arrays[i].count);
	trial->digests[rank] = digest;
	coll_parts_free(world.parts);
	exchange_free(exchange);
}

static void compare_batches(struct trial *trial)
{
	uint64_t single[WORLD];

	trial->cost = &lan;
	trial->batch = 1;
	cluster_run("inproc", WORLD, batches_body, trial);
	memcpy(single, trial->digests, sizeof(single));
	trial->cost = &wan;
	for (trial->batch = 3; trial->batch <= 6; trial->batch += 3) {
		cluster_run("inproc", WORLD, batches_body, trial);
		assert_memory_equal(single, trial->digests, sizeof(single));
	}
}

static void sums_and_residuals_depend_neither_on_batches_nor_on_the_network(void **state)
{
	(void)state;
	for (size_t i = 0; compressors.entries[i]; i++) {
		struct trial trial = { .compressor = part_seeded(&compressors,
								 compressors.entries[i]->name) };

		for (int way = EXCHANGE_AUTO; way <= EXCHANGE_SPARSE; way++) {
			if ((i + (size_t)way) % SPACING)
				continue;
			trial.params.collective = way;
			trial.algorithm = COLL_AUTO;
			compare_batches(&trial);
			trial.algorithm = COLL_HIERARCHICAL;
			compare_batches(&trial);
		}
		part_release(&trial.compressor);
	}
}

static struct exchange *open_long(struct trial *trial, struct net *net)
{
	struct exchange_env env = { .net = net,
				    .params = trial->params,
				    .count = LONG_BLOCK,
				    .coder = { .compressor = &trial->compressor } };

	return exchange_new(&env);
}

/* Rank 1 joins the sum only after rank 0 has sent the first stage of all buckets. */
static void window_body(int rank, struct net *net, void *arg)
{
	static const size_t thirds[] = { LONG_BLOCK, LONG_BLOCK / 3 * 2, LONG_BLOCK / 3, 0 };
	static struct net *_Atomic first;
	struct trial *trial = arg;
	struct exchange *exchange = open_long(trial, net);
	struct buckets batch = { xcalloc(LONG_BLOCK, sizeof(float)), thirds, 3 };
	size_t floats = trial->params.collective == EXCHANGE_OWNERS ? LONG_BLOCK / 2 : LONG_BLOCK;
	double deadline = clock_now() + 60;
	int ranks[CLUSTER_MAX];
	struct group world = group_world(ranks, 2, rank);
	struct error err;

	world.cost = &wan;
	if (rank == 0)
		first = net;
	cluster_must(coll_barrier(net, &world, &err), &err);
	while (rank == 1 && net_payload_sent(first) < floats * sizeof(uint16_t)) {
		assert(clock_now() < deadline);
		clock_sleep(1e-3);
	}
	cluster_must(exchange_sum_buckets(exchange, &world, 0, &batch, &err), &err);
	exchange_free(exchange);
	free(batch.block);
}

static void on_a_long_link_a_whole_batch_is_sent_before_any_reply(void **state)
{
	struct trial trial = { .compressor = part_default(&compressors, "fp16") };

	(void)state;
	for (int way = EXCHANGE_GATHER; way <= EXCHANGE_OWNERS; way++) {
		trial.params.collective = way;
		cluster_run("inproc", 2, window_body, &trial);
	}
	part_release(&trial.compressor);
}

static void sizes_body(int rank, struct net *net, void *arg)
{
	static const struct coll_cost slow_wan = { .alpha_s = 0.05, .beta_s = 3e-7 };
	const size_t bucket = 32 << 10;
	int ranks[CLUSTER_MAX];
	struct group world = group_world(ranks, 2, rank);
	struct sync_env env = { .exchange = open_long(arg, net),
				.world = &world,
				.summing = &world,
				.count = LONG_BLOCK };

	world.cost = &coll_cost_default;
	assert(batch_floats(&env, (1 << 20) / sizeof(float)) == 0);
	world.cost = &wan; /* all gradients take a quarter of a round trip */
	assert(batch_floats(&env, bucket) == LONG_BLOCK);
	world.cost = &slow_wan; /* nine round trips */
	assert(batch_floats(&env, bucket) == LONG_BLOCK / 3);
	exchange_free(env.exchange);
}

static void batches_grow_with_the_round_trip_and_default_buckets_stay_single_on_a_lan(void **state)
{
	struct trial trial = { .compressor = part_default(&compressors, "none") };

	(void)state;
	cluster_run("inproc", 2, sizes_body, &trial);
	part_release(&trial.compressor);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(sums_and_residuals_depend_neither_on_batches_nor_on_the_network),
		cmocka_unit_test(on_a_long_link_a_whole_batch_is_sent_before_any_reply),
		cmocka_unit_test(
			batches_grow_with_the_round_trip_and_default_buckets_stay_single_on_a_lan),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
