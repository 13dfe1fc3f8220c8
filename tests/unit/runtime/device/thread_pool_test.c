/* Teams: every chunk once, nothing left over, the same sums whoever adds them. */
/* tags: threads */
#define _GNU_SOURCE /* pthread_setattr_default_np */
#include "tests/support/unit.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "runtime/device/thread_pool.h"

enum { MOST_CHUNKS = 100, ROUNDS = 300 };

/* What the chunks of one call leave behind. */
struct tally {
	size_t threads;
	size_t calls[MOST_CHUNKS];
	atomic_bool busy[16]; /* by member */
	atomic_int wrong;
};

static void count_chunk(void *arg, size_t chunk, size_t member)
{
	struct tally *tally = arg;

	if (member >= tally->threads || atomic_exchange(&tally->busy[member], true))
		atomic_fetch_add(&tally->wrong, 1);
	tally->calls[chunk]++;
	atomic_store(&tally->busy[member], false);
}

static void check_rounds(struct thread_pool *pool, size_t rounds)
{
	struct tally tally = { .threads = thread_pool_threads(pool) };
	size_t wanted[MOST_CHUNKS] = { 0 };

	for (size_t round = 0; round < rounds; round++) {
		size_t chunks = round * 7 % MOST_CHUNKS;

		thread_pool_run(pool, chunks, count_chunk, &tally);
		for (size_t i = 0; i < chunks; i++)
			wanted[i]++;
		assert_memory_equal(tally.calls, wanted, sizeof(wanted));
	}
	assert_int_equal(tally.wrong, 0);
}

static void every_chunk_is_done_once(void **state)
{
	(void)state;
	check_rounds(NULL, ROUNDS);
	for (size_t threads = 1; threads <= 9; threads++) {
		struct thread_pool *pool = thread_pool_new(threads);

		assert_int_equal(thread_pool_threads(pool), threads);
		check_rounds(pool, ROUNDS);
		thread_pool_free(pool);
	}
}

static void a_thread_pool_ends_without_ever_having_worked(void **state)
{
	(void)state;
	for (int i = 0; i < 50; i++)
		thread_pool_free(thread_pool_new(4));
	thread_pool_free(NULL);
}

static void *own_pool(void *unused)
{
	struct thread_pool *pool = thread_pool_new(3);

	check_rounds(pool, ROUNDS);
	thread_pool_free(pool);
	return unused;
}

static void teams_work_side_by_side(void **state)
{
	pthread_t threads[4];

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(threads); i++)
		assert_int_equal(pthread_create(&threads[i], NULL, own_pool, NULL), 0);
	for (size_t i = 0; i < ARRAY_SIZE(threads); i++)
		pthread_join(threads[i], NULL);
}

/* Each chunk waits for all others: they need as many members at work at the same time. */

static void meet(void *arg, size_t chunk, size_t member)
{
	pthread_barrier_t *meeting = arg;

	(void)chunk;
	(void)member;
	pthread_barrier_wait(meeting);
}

static void members_run_at_the_same_time_also_after_they_slept(void **state)
{
	struct thread_pool *pool = thread_pool_new(3);
	pthread_barrier_t meeting;

	(void)state;
	pthread_barrier_init(&meeting, NULL, 3);
	for (int round = 0; round < 20; round++) {
		thread_pool_run(pool, 3, meet, &meeting);
		if (round % 2)
			clock_sleep(2e-3); /* longer than members look for work */
	}
	pthread_barrier_destroy(&meeting);
	thread_pool_free(pool);
}

struct addends {
	const float *x;
	float sums[MOST_CHUNKS];
	struct thread_pool *pool;
};

static void add_chunk(void *arg, size_t chunk, size_t member)
{
	struct addends *addends = arg;
	float *own = addends->pool ? thread_pool_workspace(addends->pool, member) : NULL;
	float sum = 0;

	for (size_t i = 0; i < 1000; i++)
		sum += addends->x[chunk * 1000 + i];
	if (own)
		memset(own, (int)member, 4096);
	addends->sums[chunk] = sum;
}

static void sums_do_not_depend_on_the_number_of_threads(void **state)
{
	float *x = xaligned(MOST_CHUNKS * 1000 * sizeof(*x));
	struct addends alone = { .x = x };

	(void)state;
	for (size_t i = 0; i < (size_t)MOST_CHUNKS * 1000; i++)
		x[i] = 1.0f / (float)(i + 1);
	thread_pool_run(NULL, MOST_CHUNKS, add_chunk, &alone);
	for (size_t threads = 1; threads <= 4; threads++) {
		struct addends addends = { .x = x, .pool = thread_pool_new(threads) };

		thread_pool_reserve(addends.pool, 4096);
		for (int round = 0; round < 20; round++) {
			memset(addends.sums, 0, sizeof(addends.sums));
			thread_pool_run(addends.pool, MOST_CHUNKS, add_chunk, &addends);
			assert_memory_equal(addends.sums, alone.sums, sizeof(alone.sums));
		}
		thread_pool_free(addends.pool);
	}
	free(x);
}

static void workspaces_grow_and_are_aligned(void **state)
{
	struct thread_pool *pool = thread_pool_new(3);

	(void)state;
	for (size_t bytes = 1; bytes < 1 << 16; bytes *= 5) {
		thread_pool_reserve(pool, bytes);
		for (size_t i = 0; i < 3; i++) {
			assert_int_equal((uintptr_t)thread_pool_workspace(pool, i) % 64, 0);
			memset(thread_pool_workspace(pool, i), 1, bytes);
		}
	}
	thread_pool_free(pool);
}

/* Returns the previous size. No thread can start with a stack of half the address space. */
static size_t set_default_stack(size_t bytes)
{
	pthread_attr_t attributes;
	size_t before;

	assert_int_equal(pthread_getattr_default_np(&attributes), 0);
	assert_int_equal(pthread_attr_getstacksize(&attributes, &before), 0);
	assert_int_equal(pthread_attr_setstacksize(&attributes, bytes), 0);
	assert_int_equal(pthread_setattr_default_np(&attributes), 0);
	pthread_attr_destroy(&attributes);
	return before;
}

static void a_pool_does_without_threads_that_cannot_start(void **state)
{
	size_t stack = set_default_stack(SIZE_MAX / 2 + 1);
	struct thread_pool *pool = thread_pool_new(3);

	(void)state;
	set_default_stack(stack);
	assert_int_equal(thread_pool_threads(pool), 1);
	thread_pool_free(pool);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_chunk_is_done_once),
		cmocka_unit_test(a_thread_pool_ends_without_ever_having_worked),
		cmocka_unit_test(teams_work_side_by_side),
		cmocka_unit_test(members_run_at_the_same_time_also_after_they_slept),
		cmocka_unit_test(sums_do_not_depend_on_the_number_of_threads),
		cmocka_unit_test(workspaces_grow_and_are_aligned),
		cmocka_unit_test(a_pool_does_without_threads_that_cannot_start),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
