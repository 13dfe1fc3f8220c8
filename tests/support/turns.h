/*
 * Runs the ranks of an asynchronous strategy in a fixed order, so that results depend on neither
 * CPU speed nor the scheduler. One rank runs at a time. It passes the turn after each step and
 * whenever the strategy makes it wait, but only once all messages in flight have been served.
 * Requires the inproc transport, which delivers a rank's messages in the order they were sent.
 */
#ifndef DSTRAIN_TESTS_SUPPORT_TURNS_H
#define DSTRAIN_TESTS_SUPPORT_TURNS_H

#include <semaphore.h>
#include <stdatomic.h>

#include "runtime/sync/core/sync.h"
#include "tests/support/cluster.h"

#define TURNS_FLUSH_TAG (SYNC_TAG_END - 1)

static struct {
	struct sync_strategy real, wrapped;
	struct sync_async async;
	int world;
	struct sync *syncs[CLUSTER_MAX];
	sem_t turn[CLUSTER_MAX], flushed;
	atomic_size_t served;
	atomic_bool over;
	int waits; /* consecutive turns without a step */
} turns;

static _Thread_local int turns_rank;

static inline void turns_wait(sem_t *semaphore)
{
	while (sem_wait(semaphore) < 0)
		continue;
}

/* Sends a marker through every rank's queue until a whole round serves nothing else. The second
 * round also delivers the progress reports that the first round triggered. */
static inline void turns_flush(void)
{
	size_t before = 0;
	struct error err;

	for (int round = 0; round < 2 || turns.served != before; round++) {
		before = turns.served;
		for (int r = 0; r < turns.world; r++)
			cluster_must(sync_send(turns.syncs[r], (r + 1) % turns.world,
					       TURNS_FLUSH_TAG, NULL, 0, &err),
				     &err);
		for (int r = 0; r < turns.world; r++)
			turns_wait(&turns.flushed);
	}
}

static inline void turns_pass(void)
{
	turns_flush();
	sem_post(&turns.turn[(turns_rank + 1) % turns.world]);
	turns_wait(&turns.turn[turns_rank]);
}

static inline int turns_may_step(void *state, size_t step, float *weight, struct error *err)
{
	while (!turns.over) {
		int status = turns.real.async->may_step(state, step, weight, err);

		if (status != 0) {
			turns.waits = 0;
			return status;
		}
		if (++turns.waits > 4 * turns.world)
			return error_set(err, "%s: all ranks are waiting", turns.real.entry.name);
		sync_unlock(turns.syncs[turns_rank]);
		turns_pass();
		sync_lock(turns.syncs[turns_rank]);
	}
	return 0;
}

static inline void turns_serve(void *state, int peer, uint64_t tag, const void *bytes,
			       size_t length)
{
	if (tag == TURNS_FLUSH_TAG) {
		sem_post(&turns.flushed);
		return;
	}
	turns.real.serve(state, peer, tag, bytes, length);
	turns.served++;
}

/* Returns the strategy to run instead of `real`, valid until the next call. */
static inline const struct sync_strategy *turns_wrap(const struct sync_strategy *real, int world)
{
	turns.real = turns.wrapped = *real;
	turns.async = *real->async;
	turns.async.may_step = turns_may_step;
	turns.wrapped.async = &turns.async;
	turns.wrapped.serve = turns_serve;
	turns.world = world;
	turns.over = false;
	turns.waits = 0;
	sem_init(&turns.flushed, 0, 0);
	for (int r = 0; r < world; r++)
		sem_init(&turns.turn[r], 0, r == 0);
	return &turns.wrapped;
}

/* Collective. Call it after the first sync_await_step; it returns at this rank's first turn. */
static inline void turns_join(struct sync *sync, struct net *net, const struct group *world)
{
	struct error err;

	turns_rank = net_rank(net);
	turns.syncs[turns_rank] = sync;
	cluster_must(coll_barrier(net, world, &err), &err);
	turns_wait(&turns.turn[turns_rank]);
}

/* Releases all ranks. Call it when the final cut is due. */
static inline void turns_end(void)
{
	if (atomic_exchange(&turns.over, true))
		return;
	for (int r = 0; r < turns.world; r++)
		sem_post(&turns.turn[r]);
}

#endif
