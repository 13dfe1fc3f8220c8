/* The thread pool of one rank. Work is split into chunks independently of the thread count, so
 * every sum has a fixed order and the thread count never changes a result. */
#ifndef DSTRAIN_RUNTIME_DEVICE_THREAD_POOL_H
#define DSTRAIN_RUNTIME_DEVICE_THREAD_POOL_H

#include <stddef.h>

struct thread_pool;

/* Returns the thread count for each of the `ranks` on this host: `wanted`, or if that is 0 an equal
 * share of the cores, at least 1. */
size_t thread_pool_size(size_t wanted, size_t ranks);

/* The caller of thread_pool_run is member 0; the pool starts threads - 1 workers. */
struct thread_pool *thread_pool_new(size_t threads);
size_t thread_pool_threads(const struct thread_pool *pool); /* 1 for a NULL pool */

/*
 * Calls work(arg, chunk, member) once for every chunk in [0, chunks), on any member, and returns
 * when all are done. Members run in parallel, and each runs its chunks sequentially. If `pool` is
 * NULL, the caller runs all chunks. Not reentrant, and only one caller at a time.
 */
typedef void thread_pool_work(void *arg, size_t chunk, size_t member);
void thread_pool_run(struct thread_pool *pool, size_t chunks, thread_pool_work *work, void *arg);

/* Per-member workspace, 64-byte aligned, at least as large as the last thread_pool_reserve. Its
 * contents are valid within one thread_pool_run. `pool` must not be NULL. */
void thread_pool_reserve(struct thread_pool *pool, size_t bytes);
void *thread_pool_workspace(struct thread_pool *pool, size_t member);

void thread_pool_free(struct thread_pool *pool); /* may be NULL */

#endif
