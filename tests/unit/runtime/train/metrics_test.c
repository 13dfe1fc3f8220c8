/* A worker's step records when the orchestrator reads them too slowly. */
/* tags: threads */
#include "tests/support/unit.h"

#include "lib/system/clock.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/compress/core/compress.h"
#include "runtime/exchange/exchange.h"
#include "runtime/sync/core/sync.h"
#include "runtime/sync/registry.h"
#include "runtime/train/metrics.h"
#include "tests/support/cluster.h"

enum { BACKLOG_BYTES = 8 << 20 };

/* The pipe is never read, so the wait lasts until its deadline, however fast the machine is. */
static void report_behind_backlog(struct metrics *metrics)
{
	struct buf backlog = { 0 };
	double began;
	int ends[2];

	assert(pipe(ends) == 0);
	metrics->outbox = outbox_new(ends[1], IGNORE_ERROR);
	memset(buf_reserve(&backlog, BACKLOG_BYTES), 0, BACKLOG_BYTES);
	backlog.length = BACKLOG_BYTES;
	outbox_send(metrics->outbox, &backlog);
	began = clock_now();
	metrics_step(metrics, 1, &(struct score){ 0 }, 0, 0);
	assert(clock_now() - began > 0.99);
}

static void backlog_body(int rank, struct net *net, void *arg)
{
	struct part strategy = part_default(&sync_strategies, "bsp");
	struct part scheme = part_default(&compressors, "none");
	int ranks[1];
	struct group world = group_world(ranks, 1, rank);
	struct exchange *exchange = exchange_new(
		&(struct exchange_env){ .net = net, .count = 1, .coder.compressor = &scheme });
	struct sync_env env = { .exchange = exchange, .net = net, .world = &world, .count = 1 };
	struct sync_params params = { .bucket_bytes = 1024 };
	struct metrics metrics = { .net = net, .exchange = exchange };
	struct error err;

	(void)arg;
	cluster_must(sync_new(&metrics.sync, &strategy, &params, &env, &err), &err);
	report_behind_backlog(&metrics);
	sync_free(metrics.sync);
	exchange_free(exchange);
	part_release(&strategy);
	part_release(&scheme);
}

static void a_step_waits_a_second_behind_8_mib_of_records(void **state)
{
	(void)state;
	cluster_run("inproc", 1, backlog_body, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_step_waits_a_second_behind_8_mib_of_records),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
