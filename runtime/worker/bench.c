/* A rank that measures a collective instead of training: dstrain bench. */
#include "runtime/worker/bench.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/plan/groups.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/coll/coll.h"
#include "runtime/coll/coll_measure.h"
#include "runtime/job/job.h"
#include "runtime/transport/transport.h"
#include "runtime/worker/bench_kind.h"
#include "runtime/worker/rank.h"

enum { WARM_UP = 5, LEAST = 5, MOST = 10000 }; /* numbers of iterations */

#define SIZE_S 0.2 /* duration of all iterations of one size, if their number is not given */

/* State of the rank. Zeroed is valid. */
struct bench {
	struct rank *rank;
	const struct bench_kind *kind;
	enum coll_algorithm algorithm;
	struct net *net;
	struct group world;
	struct coll_cost cost;
	struct partition by_host;
	int *ranks;
	struct bench_vectors vectors;
	double *seconds; /* [iterations] of this rank */
};

static const struct control_bench *wanted(const struct bench *bench)
{
	return &bench->rank->env->plan->bench;
}

static int bench_set_up(struct bench *bench, struct error *err)
{
	const struct rank_env *env = bench->rank->env;
	size_t bytes = (size_t)wanted(bench)->last_bytes;

	bench->kind = bench_kind_find(wanted(bench)->collective);
	if (!bench->kind)
		return error_set(err, "unknown collective '%s'", wanted(bench)->collective);
	bench->algorithm = (enum coll_algorithm)env->job->sync_params.allreduce;
	bench->ranks = xcalloc(env->plan->world, sizeof(*bench->ranks));
	bench->world = group_world(bench->ranks, (int)env->plan->world, (int)bench->rank->rank);
	bench->vectors.x = xaligned(bytes);
	if (bench->kind->apart)
		bench->vectors.other = xaligned(bytes);
	bench->net = rank_connect(bench->rank, err);
	if (!bench->net)
		return -1;
	group_by_host(&bench->by_host, &bench->world, bench->net);
	bench->world.parts = coll_parts_new(&bench->by_host);
	return coll_measure(bench->net, &bench->world, bytes, &bench->cost, err);
}

/* Runs the iterations, with a barrier before each. */
static int repeat(struct bench *bench, uint64_t iterations, struct error *err)
{
	bench->seconds = xrealloc(bench->seconds, iterations, sizeof(*bench->seconds));
	for (uint64_t i = 0; i < iterations; i++) {
		double began;

		if (coll_barrier(bench->net, &bench->world, err) < 0)
			return -1;
		began = clock_now();
		if (bench->kind->run(bench->net, &bench->world, bench->algorithm, &bench->vectors,
				     err) < 0)
			return -1;
		bench->seconds[i] = clock_now() - began;
	}
	return 0;
}

/* Warms up; rank 0 then decides the number of iterations for all. */
static int bench_agree(struct bench *bench, uint64_t *iterations, struct error *err)
{
	uint64_t given = wanted(bench)->iterations;
	uint64_t warm_up = given && given / 2 < WARM_UP ? (given + 1) / 2 : WARM_UP;
	double fastest = SIZE_S, began;

	for (uint64_t i = 0; i < warm_up; i++) {
		began = clock_now();
		if (repeat(bench, 1, err) < 0)
			return -1;
		fastest = fmin(fastest, clock_now() - began);
	}
	*iterations = fastest * MOST <= SIZE_S ? MOST : (uint64_t)(SIZE_S / fastest);
	if (*iterations < LEAST)
		*iterations = LEAST;
	if (given)
		*iterations = given;
	return coll_broadcast(bench->net, &bench->world, 0, iterations, sizeof(*iterations), err);
}

/* Merges the results of all ranks, whose words are concatenated in `all`. */
static void sum_up(struct control_row *row, const unsigned char *all, size_t length)
{
	SCOPED_FREE double *slowest = xcalloc(row->iterations, sizeof(*slowest));
	struct wire wire = wire_reader(all, length);

	while (wire.left) {
		row->wrong += wire_get_u64(&wire);
		for (uint64_t i = 0; i < row->iterations; i++)
			slowest[i] = fmax(slowest[i], wire_get_f64(&wire));
	}
	row->seconds = numbers_median(slowest, row->iterations);
}

/* Gathers the times and errors of all ranks; rank 0 reports them to the orchestrator. */
static int bench_report(struct bench *bench, struct control_row *row, uint64_t wrong,
			struct error *err)
{
	size_t world = (size_t)bench->world.count, total = 0;
	SCOPED_FREE size_t *starts = xcalloc(2 * world, sizeof(*starts));
	size_t *lengths = starts + world;
	SCOPED_FREE unsigned char *all = NULL;
	SCOPED_BUF struct buf mine = { 0 };
	struct buf frame = { 0 };
	int status;

	wire_put_u64(&mine, wrong);
	for (uint64_t i = 0; i < row->iterations; i++)
		wire_put_f64(&mine, bench->seconds[i]);
	status = coll_allgather_bytes(bench->net, &bench->world, mine.data, mine.length, &all,
				      starts, lengths, err);
	for (size_t i = 0; i < world; i++)
		total += lengths[i];
	if (status == 0 && bench->rank->rank == 0) {
		sum_up(row, all, total);
		control_put_row(&frame, 0, row);
		outbox_send(bench->rank->env->outbox, &frame);
	}
	return status;
}

static int bench_measure(struct bench *bench, uint64_t bytes, struct error *err)
{
	const struct bench_kind *kind = bench->kind;
	struct bench_vectors *vectors = &bench->vectors;
	uint32_t world = (uint32_t)bench->world.count;
	struct control_row row = { 0 };

	vectors->count = bench_kind_count(kind, bytes, world);
	row.bytes = vectors->count * sizeof(float);
	row.count = kind->sliced ? vectors->count / world : vectors->count;
	/* Sums of zeros remain zeros: infinities would change the speed of the additions. */
	memset(vectors->x, 0, row.bytes);
	if (bench_agree(bench, &row.iterations, err) < 0 || repeat(bench, row.iterations, err) < 0)
		return -1;
	kind->fill(vectors, &bench->world);
	if (coll_barrier(bench->net, &bench->world, err) < 0 ||
	    kind->run(bench->net, &bench->world, bench->algorithm, vectors, err) < 0)
		return -1;
	return bench_report(bench, &row, kind->wrong(vectors, &bench->world), err);
}

static int measure_all(struct bench *bench, struct error *err)
{
	const struct control_bench *sizes = wanted(bench);

	for (uint64_t bytes = sizes->first_bytes; bytes <= sizes->last_bytes;
	     bytes *= sizes->factor)
		if (bench_measure(bench, bytes, err) < 0)
			return -1;
	return coll_barrier(bench->net, &bench->world,
			    err); /* no rank may still wait for this one */
}

static void bench_release(struct bench *bench)
{
	net_close(bench->net);
	coll_parts_free(bench->world.parts);
	partition_release(&bench->by_host);
	free(bench->ranks);
	free(bench->vectors.x);
	free(bench->vectors.other);
	free(bench->seconds);
}

void *bench_main(void *arg)
{
	struct rank *rank = arg;
	struct bench bench = { .rank = rank };
	struct error err;
	int status = bench_set_up(&bench, &err);

	if (status == 0) {
		rank_await_start(rank, NULL);
		status = measure_all(&bench, &err);
	}
	if (status == 0)
		rank_done(rank, 0);
	else
		rank_fail(rank, bench.net, &err);
	bench_release(&bench);
	return NULL;
}
