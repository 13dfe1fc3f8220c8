/* Rounds that close on a quorum or a deadline. The test decides when each rank may train. */
/* tags: threads */
#include "tests/support/unit.h"

#include "runtime/compress/core/compress.h"
#include "runtime/exchange/exchange.h"
#include "runtime/sync/core/sync.h"
#include "runtime/sync/registry.h"
#include "runtime/sync/rounds/quorum.h"
#include "tests/support/cluster.h"
#include "tests/support/part.h"

enum { WORLD = 4, COUNT = 37 };

static const size_t samples[WORLD] = { 1, 2, 3, 4 };
static const char *const modes[] = { "single", "tree", "shards" };

/* A round of the script: these ranks take a step, and then all of them await a model. */
struct turn {
	const char *ranks;
	double model; /* expected; a step of rank r adds 2520 (r + 1) */
	int clients;  /* expected; 0: the update is discarded */
};

struct script {
	const char *const *options;
	const struct turn *turns;
	double at_cut; /* expected after the last turn, when rank 1 has taken one more step */
	pthread_barrier_t barrier;
	_Atomic bool stop;
	_Atomic int warnings;
};

static enum sync_stop stop_requested(void *arg)
{
	return ((struct script *)arg)->stop ? SYNC_STOP : SYNC_CONTINUE;
}

static void count_warning(void *arg, const char *text)
{
	((struct script *)arg)->warnings +=
		strstr(text, "updates of rank 0 are too late") ? 1 : 100;
}

static void take_step(struct sync *sync, int rank, float *weight)
{
	float grad[COUNT] = { 0 };
	size_t step = sync_steps(sync);
	struct error err;

	sync_step(sync, step, weight, grad);
	sync_ready(sync, 0, COUNT);
	cluster_must(sync_gradients(sync, &err), &err);
	for (size_t i = 0; i < COUNT; i++)
		weight[i] += (float)(2520 * (rank + 1));
	cluster_must(sync_weights(sync, step, weight, &err), &err);
}

static void expect_model(const float *weight, double model)
{
	for (size_t i = 0; i < COUNT; i++)
		assert((double)weight[i] == model);
}

static void play(struct script *script, struct sync *sync, int rank, float *weight)
{
	struct sync_cut cut;
	struct error err;

	assert(sync_await_step(sync, weight, &err) == 1);
	for (const struct turn *turn = script->turns; turn->ranks; turn++) {
		if (strchr(turn->ranks, '0' + rank)) {
			take_step(sync, rank, weight);
			assert(sync_await_step(sync, weight, &err) == 1);
			expect_model(weight, turn->model);
			assert(sync_drift(sync).accepted == (turn->clients > 0));
			assert(!turn->clients || sync_drift(sync).participants == turn->clients);
		}
		pthread_barrier_wait(&script->barrier);
	}
	script->stop = true;
	if (rank == 1)
		take_step(sync, rank, weight);
	if (rank == 0)
		assert(sync_await_step(sync, weight, &err) == 0);
	pthread_barrier_wait(&script->barrier);
	cluster_must(sync_cut(sync, weight, &cut, &err), &err);
	expect_model(weight, script->at_cut);
}

static void script_body(int rank, struct net *net, void *arg)
{
	struct script *script = arg;
	struct part fedavg = part_with(registry_find(&sync_strategies, "fedavg"), script->options);
	struct part none = part_default(&compressors, "none");
	struct exchange_env exchange = { .net = net, .count = COUNT, .coder.compressor = &none };
	int ranks[WORLD];
	struct group world = group_world(ranks, WORLD, rank);
	struct sync_env env = { .net = net,
				.exchange = exchange_new(&exchange),
				.world = &world,
				.count = COUNT,
				.samples = samples,
				.warn = count_warning,
				.warn_arg = script,
				.budget = {
					.steps = 1000, .stop = stop_requested, .arg = script } };
	float weight[COUNT] = { 0 };
	struct sync *sync;
	struct error err;

	cluster_must(
		sync_new(&sync, &fedavg, &(struct sync_params){ .bucket_bytes = 1024 }, &env, &err),
		&err);
	cluster_must(coll_barrier(net, &world, &err), &err);
	play(script, sync, rank, weight);
	pthread_barrier_wait(&script->barrier);
	sync_free(sync);
	exchange_free(env.exchange);
	part_release(&fedavg);
	part_release(&none);
}

static void run_script(const char *key, const char *value, const struct turn *turns, double at_cut,
		       int warnings)
{
	for (size_t m = 0; m < ARRAY_SIZE(modes); m++) {
		const char *options[] = {
			"period", "1", "aggregation", modes[m], key, value, NULL
		};
		struct script script = { .options = options, .turns = turns, .at_cut = at_cut };

		assert_int_equal(pthread_barrier_init(&script.barrier, NULL, WORLD), 0);
		cluster_run(m % 2 ? "tcp" : "inproc", WORLD, script_body, &script);
		pthread_barrier_destroy(&script.barrier);
		assert_int_equal(script.warnings, warnings);
	}
}

/* Rank 0 is held although it coordinates and aggregates. */
static void a_quorum_closes_rounds_without_the_ranks_that_are_held(void **state)
{
	static const struct turn turns[] = {
		{ "12", 6552, 2 },  /* 2520 (2 * 2 + 3 * 3) / 5 */
		{ "13", 14952, 2 }, /* + 2520 (2 * 2 + 4 * 4) / 6: rank 3 is one round late */
		{ "0", 14952, 0 },  /* two rounds late, and rejoins without a round */
		{ "01", 19152, 2 }, /* + 2520 (1 * 1 + 2 * 2) / 3 */
		{ 0 },
	};

	(void)state;
	run_script("quorum", "0.5", turns, 19152 + 5040, 0);
}

static void a_deadline_closes_a_round_with_the_updates_that_have_arrived(void **state)
{
	static const struct turn turns[] = {
		{ "2", 7560, 1 },
		{ "0", 10080, 1 },
		{ "1", 10080, 0 },
		{ 0 },
	};

	(void)state;
	run_script("deadline", "1ms", turns, 10080 + 5040, 0);
}

static void a_rank_that_is_always_too_late_is_reported_once(void **state)
{
	static const struct turn turns[] = {
		{ "1", 5040, 1 },  { "1", 10080, 1 },
		{ "0", 10080, 0 }, { "1", 15120, 1 },
		{ "1", 20160, 1 }, { "0", 20160, 0 },
		{ "1", 25200, 1 }, { "1", 30240, 1 },
		{ "0", 30240, 0 }, { 0 },
	};

	(void)state;
	run_script("deadline", "1ms", turns, 30240 + 5040, 1);
}

static void a_round_of_all_ranks_does_not_wait_for_its_deadline(void **state)
{
	static const struct turn turns[] = { { "0123", 7560, 4 }, { "0123", 15120, 4 }, { 0 } };

	(void)state;
	run_script("deadline", "3600s", turns, 15120 + 5040, 0);
}

static void a_quorum_is_rounded_up(void **state)
{
	(void)state;
	assert_int_equal(quorum_size(0.07, 100), 7);
	assert_int_equal(quorum_size(0.9, 8), 8);
	assert_int_equal(quorum_size(1e-6, 3), 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_quorum_closes_rounds_without_the_ranks_that_are_held),
		cmocka_unit_test(a_deadline_closes_a_round_with_the_updates_that_have_arrived),
		cmocka_unit_test(a_round_of_all_ranks_does_not_wait_for_its_deadline),
		cmocka_unit_test(a_rank_that_is_always_too_late_is_reported_once),
		cmocka_unit_test(a_quorum_is_rounded_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
