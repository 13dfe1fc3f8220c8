/*
 * The threads of one rank. They busy-wait for work for a while, then sleep. A thread that wakes
 * late finds the round closed: the caller waits only for threads that have started, so that a
 * descheduled thread does not delay a round. Each thread starts with its own range of the chunks,
 * whose input it probably wrote in the last round, and then helps with the other ranges.
 */
#include "runtime/device/thread_pool.h"

#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "lib/system/limit.h"

#define SPIN_S 300e-6 /* busy-wait time; spans the serial work between two short steps */

enum { OPEN = 1 << 30, SPINS = 16, LINE = 64 };

struct member {
	_Alignas(LINE) atomic_size_t next; /* next chunk of its range */
	size_t end;
	struct thread_pool *pool;
	size_t number;
	void *workspace; /* owned */
	pthread_t thread;
};

struct thread_pool {
	struct member *members;
	size_t threads, workspace_bytes;
	bool crowded;		/* fewer CPUs than threads: no busy-waiting */
	thread_pool_work *work; /* these two are written only between rounds */
	void *arg;
	_Alignas(LINE) atomic_uint round;  /* number of the round */
	_Alignas(LINE) atomic_int at_work; /* threads at work, plus OPEN while more may join */

	_Alignas(LINE) pthread_mutex_t lock;
	pthread_cond_t begin, end;
	atomic_uint asleep;	  /* sleeping threads; written with the lock */
	atomic_bool caller_waits; /* written with the lock */
	atomic_bool over;
};

static void pause_briefly(void)
{
#ifdef __x86_64__
	__builtin_ia32_pause();
#else
	atomic_signal_fence(memory_order_seq_cst);
#endif
}

/* Busy-waits until `done`, for at most SPIN_S. Yields the CPU to other threads. */
static bool thread_pool_spin(const struct thread_pool *pool,
			     bool (*done)(const struct thread_pool *, unsigned), unsigned arg)
{
	double until = pool->crowded ? 0 : clock_now() + SPIN_S;

	do {
		for (int i = 0; i < SPINS; i++) {
			if (done(pool, arg))
				return true;
			pause_briefly();
		}
		sched_yield();
	} while (clock_now() < until);
	return false;
}

static bool has_begun(const struct thread_pool *pool, unsigned seen)
{
	return atomic_load(&pool->round) != seen || atomic_load(&pool->over);
}

static bool has_ended(const struct thread_pool *pool, unsigned unused)
{
	(void)unused;
	return atomic_load(&pool->at_work) == 0;
}

static void wait_begin(struct thread_pool *pool, unsigned seen)
{
	if (thread_pool_spin(pool, has_begun, seen))
		return;
	pthread_mutex_lock(&pool->lock);
	atomic_fetch_add(&pool->asleep, 1);
	while (!has_begun(pool, seen))
		pthread_cond_wait(&pool->begin, &pool->lock);
	atomic_fetch_sub(&pool->asleep, 1);
	pthread_mutex_unlock(&pool->lock);
}

/* A thread that sleeps by now is seen here; a later one sees the change made before this call. */
static void wake_members(struct thread_pool *pool)
{
	if (atomic_load(&pool->asleep) == 0)
		return;
	pthread_mutex_lock(&pool->lock);
	pthread_cond_broadcast(&pool->begin);
	pthread_mutex_unlock(&pool->lock);
}

static void wait_end(struct thread_pool *pool)
{
	if (thread_pool_spin(pool, has_ended, 0))
		return;
	pthread_mutex_lock(&pool->lock);
	atomic_store(&pool->caller_waits, true);
	while (!has_ended(pool, 0))
		pthread_cond_wait(&pool->end, &pool->lock);
	atomic_store(&pool->caller_waits, false);
	pthread_mutex_unlock(&pool->lock);
}

static void take_chunks(struct thread_pool *pool, size_t member)
{
	for (size_t i = 0; i < pool->threads; i++) {
		struct member *range = &pool->members[(member + i) % pool->threads];
		size_t chunk;

		while (atomic_load(&range->next) < range->end &&
		       (chunk = atomic_fetch_add(&range->next, 1)) < range->end)
			pool->work(pool->arg, chunk, member);
	}
}

static void thread_pool_leave(struct thread_pool *pool)
{
	if (atomic_fetch_sub(&pool->at_work, 1) != 1 || !atomic_load(&pool->caller_waits))
		return;
	pthread_mutex_lock(&pool->lock);
	pthread_cond_signal(&pool->end);
	pthread_mutex_unlock(&pool->lock);
}

static void *thread_pool_serve(void *arg)
{
	struct member *self = arg;
	struct thread_pool *pool = self->pool;
	unsigned seen = 0;

	for (;;) {
		wait_begin(pool, seen);
		if (atomic_load(&pool->over))
			return NULL;
		seen = atomic_load(&pool->round);
		if (atomic_fetch_add(&pool->at_work, 1) & OPEN)
			take_chunks(pool, self->number);
		thread_pool_leave(pool);
	}
}

size_t thread_pool_size(size_t wanted, size_t ranks)
{
	size_t share = limit_cpus() / ranks;

	return wanted ? wanted : share ? share : 1;
}

struct thread_pool *thread_pool_new(size_t threads)
{
	struct thread_pool *pool = xaligned(sizeof(*pool));

	assert(threads > 0);
	pool->members = xaligned(threads * sizeof(*pool->members));
	pthread_mutex_init(&pool->lock, NULL);
	pthread_cond_init(&pool->begin, NULL);
	pthread_cond_init(&pool->end, NULL);
	pool->crowded = threads > limit_cpus();
	pool->threads = 1;
	for (size_t i = 0; i < threads; i++) {
		struct member *member = &pool->members[i];

		*member = (struct member){ .pool = pool, .number = i };
		if (i > 0 && pthread_create(&member->thread, NULL, thread_pool_serve, member) != 0)
			break; /* fewer threads do the same work */
		pool->threads = i + 1;
	}
	return pool;
}

size_t thread_pool_threads(const struct thread_pool *pool)
{
	return pool ? pool->threads : 1;
}

void thread_pool_run(struct thread_pool *pool, size_t chunks, thread_pool_work *work, void *arg)
{
	if (!pool || pool->threads == 1 || chunks <= 1) {
		for (size_t i = 0; i < chunks; i++)
			work(arg, i, 0);
		return;
	}
	pool->work = work;
	pool->arg = arg;
	for (size_t i = 0; i < pool->threads; i++) {
		atomic_store_explicit(&pool->members[i].next, chunks * i / pool->threads,
				      memory_order_relaxed);
		pool->members[i].end = chunks * (i + 1) / pool->threads;
	}
	atomic_fetch_or(&pool->at_work, OPEN);
	atomic_fetch_add(&pool->round, 1);
	wake_members(pool);
	take_chunks(pool, 0);
	atomic_fetch_and(&pool->at_work, ~OPEN);
	wait_end(pool);
}

void thread_pool_reserve(struct thread_pool *pool, size_t bytes)
{
	if (bytes <= pool->workspace_bytes)
		return;
	for (size_t i = 0; i < pool->threads; i++) {
		free(pool->members[i].workspace);
		pool->members[i].workspace = xaligned(bytes);
	}
	pool->workspace_bytes = bytes;
}

void *thread_pool_workspace(struct thread_pool *pool, size_t member)
{
	return pool->members[member].workspace;
}

void thread_pool_free(struct thread_pool *pool)
{
	if (!pool)
		return;
	atomic_store(&pool->over, true);
	wake_members(pool);
	for (size_t i = 0; i < pool->threads; i++) {
		if (i > 0)
			pthread_join(pool->members[i].thread, NULL);
		free(pool->members[i].workspace);
	}
	pthread_cond_destroy(&pool->begin);
	pthread_cond_destroy(&pool->end);
	pthread_mutex_destroy(&pool->lock);
	free(pool->members);
	free(pool);
}
