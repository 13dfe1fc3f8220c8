/* Starts background threads, and waits for them with a deadline. */
#include "lib/system/thread.h"

#include <signal.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/system/clock.h"
#include "lib/system/limit.h"

int thread_start(pthread_t *thread, void *(*run)(void *arg), void *arg, struct error *err)
{
	sigset_t all, before;
	int reason;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	reason = pthread_create(thread, NULL, run, arg);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (reason == 0)
		return 0;
	return error_set(err, "cannot start a thread: %s" LIMIT_THREAD_ADVICE, strerror(reason));
}

bool thread_wait(pthread_cond_t *cond, pthread_mutex_t *lock, double deadline)
{
	struct timespec until = clock_timespec(deadline);

	return pthread_cond_timedwait(cond, lock, &until) == 0;
}

int thread_start_detached(void *(*run)(void *arg), void *arg, struct error *err)
{
	pthread_t thread;

	return thread_start(&thread, run, arg, err) < 0 ? -1 : pthread_detach(thread);
}
