/* Holds every strategy to the memory that it states, by counting what it allocates. */
/* tags: unsanitized */
#include "tests/support/unit.h"

#include <malloc.h>
#include <math.h>

#include "runtime/compress/core/compress.h"
#include "runtime/exchange/exchange.h"
#include "runtime/sync/core/sync.h"
#include "runtime/sync/registry.h"
#include "tests/support/cluster.h"

enum { COUNT = 1 << 19, RANKS = 3, LAST_OF_ROUND = 15 };

/* In copies of the weights. A server allocates two thirds only for its first messages. */
#define TOLERANCE 0.75

struct run {
	const struct part *strategy, *compressor;
	bool lossy, separate;
	pthread_barrier_t barrier;
	double most; /* copies of the rank that has most */
};

static float weights[RANKS][COUNT], gradients[RANKS][COUNT], velocity[RANKS][COUNT];

static double allocated(void)
{
	struct mallinfo2 heap = mallinfo2();

	return (double)(heap.uordblks + heap.hblkhd) / (COUNT * sizeof(float));
}

/* A compressed average allocates its difference on first use. */
static void average(struct run *run, struct sync *sync, int rank)
{
	double before = allocated();
	struct error err;

	pthread_barrier_wait(&run->barrier);
	sync_step(sync, LAST_OF_ROUND, weights[rank], gradients[rank]);
	sync_ready(sync, 0, COUNT);
	cluster_must(sync_gradients(sync, &err), &err);
	cluster_must(sync_weights(sync, LAST_OF_ROUND, weights[rank], &err), &err);
	pthread_barrier_wait(&run->barrier);
	if (rank == 0)
		run->most += (allocated() - before) / RANKS;
}

static void count_allocations(int rank, struct net *net, void *arg)
{
	static const size_t samples[RANKS] = { 10, 20, 40 };
	struct run *run = arg;
	const struct sync_strategy *strategy = PART_AS(run->strategy, struct sync_strategy);
	int ranks[RANKS];
	struct group world = group_world(ranks, RANKS, rank);
	struct exchange *exchange =
		exchange_new(&(struct exchange_env){ .net = net,
						     .count = COUNT,
						     .differences = true,
						     .coder.compressor = run->compressor });
	struct sync_env env = { .exchange = exchange,
				.net = net,
				.world = &world,
				.count = COUNT,
				.common = weights[rank],
				.samples = run->separate ? samples : NULL,
				.velocity = run->separate ? velocity[rank] : NULL,
				.budget = { .steps = 64 },
				.batch = { 6, 6 } };
	struct sync_params params = { .bucket_bytes = 1 << 20 };
	struct sync *sync = NULL;
	struct error err;

	for (int turn = 0; turn < RANKS; turn++) {
		pthread_barrier_wait(&run->barrier);
		if (turn == rank) {
			double before = allocated();

			cluster_must(sync_new(&sync, run->strategy, &params, &env, &err), &err);
			run->most = fmax(run->most, allocated() - before);
		}
	}
	pthread_barrier_wait(&run->barrier);
	if (run->lossy && strategy->payload == SYNC_PAYLOAD_GROUP_DELTAS && !strategy->borrows)
		average(run, sync, rank);
	pthread_barrier_wait(&run->barrier);
	sync_free(sync);
	exchange_free(exchange);
}

static void compare(const char *name, bool lossy, bool separate)
{
	struct part strategy = part_default(&sync_strategies, name);
	struct part compressor = part_default(&compressors, lossy ? "sign" : "none");
	struct run run = { &strategy, &compressor, lossy, separate };
	struct sync_sizes sizes = { COUNT, RANKS, 1, lossy, separate, separate };
	double stated;

	sync_resolve(&strategy);
	stated = sync_memory(&strategy, &sizes).arrays;
	pthread_barrier_init(&run.barrier, NULL, RANKS);
	cluster_run("inproc", RANKS, count_allocations, &run);
	pthread_barrier_destroy(&run.barrier);
	if (fabs(run.most - stated) > TOLERANCE)
		fail_msg("%s (lossy %d, separate %d) states %.2f copies, but allocates %.2f", name,
			 lossy, separate, stated, run.most);
	part_release(&strategy);
	part_release(&compressor);
}

static void strategies_allocate_what_they_state(void **state)
{
	(void)state;
	if (SPACING > 1) /* sanitizers replace the allocator */
		skip();
	for (const struct entry *const *at = sync_strategies.entries; *at; at++) {
		const struct sync_strategy *strategy = (const void *)*at;

		/* These need a model; tests/bench/parallel measures them. */
		if (strategy->method || strategy->uses_head || strategy->chosen_by_plan)
			continue;
		compare((*at)->name, false, false);
		compare((*at)->name, false, true);
		if (sync_sends_deltas(strategy))
			compare((*at)->name, true, false);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(strategies_allocate_what_they_state),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
