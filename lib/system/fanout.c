/* Runs an action on many hosts in parallel, up to a limit. */
#include "lib/system/fanout.h"

#include <pthread.h>
#include <stdatomic.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/thread.h"

struct tasks {
	void (*run)(void *arg, size_t i);
	void *arg;
	size_t count;
	atomic_size_t next;
};

struct fan {
	fanout_action *action;
	void *arg;
	int *status; /* each item's own thread writes it */
	struct error *errors;
	const volatile int *stop;
	atomic_size_t failed;
};

static void act(void *arg, size_t i)
{
	struct fan *fan = arg;
	struct error err = { "" };

	if (fan->stop && *fan->stop)
		fan->status[i] = error_set(&err, "interrupted");
	else
		fan->status[i] = fan->action(fan->arg, i, &err);
	if (fan->status[i] == 0)
		return;
	fan->errors[i] = err;
	fan->failed++;
}

static void *take_items(void *arg)
{
	struct tasks *tasks = arg;

	for (size_t i; (i = tasks->next++) < tasks->count;)
		tasks->run(tasks->arg, i);
	return NULL;
}

void fanout_each(size_t count, size_t width, void (*task)(void *arg, size_t i), void *arg)
{
	struct tasks tasks = { task, arg, .count = count };
	size_t wanted = width < count ? width : count, started = 0;
	SCOPED_FREE pthread_t *threads = xcalloc(wanted, sizeof(*threads));

	while (started < wanted &&
	       thread_start(&threads[started], take_items, &tasks, IGNORE_ERROR) == 0)
		started++;
	if (started == 0)
		take_items(&tasks);
	for (size_t i = 0; i < started; i++)
		pthread_join(threads[i], NULL);
}

size_t fanout(size_t count, size_t width, fanout_action *action, void *arg, int *status,
	      struct error *errors, const volatile int *stop)
{
	struct fan fan = { action, arg, status, errors, .stop = stop };

	fanout_each(count, width, act, &fan);
	return fan.failed;
}

int fanout_all(size_t count, size_t width, fanout_action *action, void *arg,
	       const volatile int *stop, struct error *err)
{
	SCOPED_FREE int *status = xcalloc(count, sizeof(*status));
	SCOPED_FREE struct error *errors = xcalloc(count, sizeof(*errors));
	size_t failed = 0;

	fanout(count, width, action, arg, status, errors, stop);
	while (failed < count && status[failed] == 0)
		failed++;
	if (failed < count)
		*err = errors[failed];
	return failed < count ? -1 : 0;
}
