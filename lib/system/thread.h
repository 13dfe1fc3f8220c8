/* Starts background threads, and waits for them with a deadline. */
#ifndef DSTRAIN_LIB_SYSTEM_THREAD_H
#define DSTRAIN_LIB_SYSTEM_THREAD_H

#include <pthread.h>
#include <stdbool.h>

struct error;

/* Starts a thread with all signals blocked, so that they go to the main thread. */
int thread_start(pthread_t *thread, void *(*run)(void *arg), void *arg, struct error *err);
int thread_start_detached(void *(*run)(void *arg), void *arg, struct error *err);
/* Waits once for a condition variable from clock_cond_init. Returns false at the deadline, which
 * may be INFINITY. */
bool thread_wait(pthread_cond_t *cond, pthread_mutex_t *lock, double deadline);

#endif
