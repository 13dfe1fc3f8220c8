/* Starts background threads. */
#ifndef DSTRAIN_LIB_SYSTEM_THREAD_H
#define DSTRAIN_LIB_SYSTEM_THREAD_H

#include <pthread.h>

struct error;

/* Starts a thread with all signals blocked, so that they go to the main thread. */
int thread_start(pthread_t *thread, void *(*run)(void *arg), void *arg, struct error *err);
int thread_start_detached(void *(*run)(void *arg), void *arg, struct error *err);

#endif
