/* A thread that runs numbered jobs in order. */
#include "lib/system/background.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "lib/system/thread.h"

struct background {
	background_job *job;
	void *arg;
	pthread_t thread;

	pthread_mutex_t lock; /* guards all below */
	pthread_cond_t changed;
	size_t added, done; /* numbers of jobs */
	bool stop, failed, awaited;
	struct error problem;	      /* valid if failed */
	double overlapped_s, counted; /* counted: clock_now of the last update of overlapped_s */
};

static bool is_busy(const struct background *background)
{
	return background->done < background->added && !background->failed;
}

/* Takes the lock, and accounts for the time that has passed in the current state. */
static void enter(struct background *background)
{
	double now;

	pthread_mutex_lock(&background->lock);
	now = clock_now();
	if (is_busy(background) && !background->awaited)
		background->overlapped_s += now - background->counted;
	background->counted = now;
}

static void *run_jobs(void *arg)
{
	struct background *background = arg;

	pthread_mutex_lock(&background->lock);
	while (is_busy(background) || !background->stop) {
		size_t number = background->done;
		int status;

		if (!is_busy(background)) {
			pthread_cond_wait(&background->changed, &background->lock);
			continue;
		}
		pthread_mutex_unlock(&background->lock);
		status = background->job(background->arg, number, &background->problem);
		enter(background);
		background->failed = status < 0;
		background->done += status == 0;
		pthread_cond_broadcast(&background->changed);
	}
	pthread_mutex_unlock(&background->lock);
	return NULL;
}

static void background_destroy(struct background *background)
{
	pthread_cond_destroy(&background->changed);
	pthread_mutex_destroy(&background->lock);
	free(background);
}

struct background *background_new(background_job *job, void *arg, struct error *err)
{
	struct background *background = xcalloc(1, sizeof(*background));

	background->job = job;
	background->arg = arg;
	pthread_mutex_init(&background->lock, NULL);
	pthread_cond_init(&background->changed, NULL);
	if (thread_start(&background->thread, run_jobs, background, err) == 0)
		return background;
	background_destroy(background);
	return NULL;
}

size_t background_add(struct background *background)
{
	size_t count;

	enter(background);
	count = ++background->added;
	pthread_cond_broadcast(&background->changed);
	pthread_mutex_unlock(&background->lock);
	return count;
}

int background_wait(struct background *background, size_t count, struct error *err)
{
	int status = 0;

	enter(background);
	background->awaited = true;
	while (background->done < count && !background->failed)
		pthread_cond_wait(&background->changed, &background->lock);
	background->awaited = false;
	background->counted = clock_now();
	if (background->failed) {
		*err = background->problem;
		status = -1;
	}
	pthread_mutex_unlock(&background->lock);
	return status;
}

double background_overlapped(struct background *background)
{
	double seconds;

	enter(background);
	seconds = background->overlapped_s;
	background->overlapped_s = 0;
	pthread_mutex_unlock(&background->lock);
	return seconds;
}

void background_free(struct background *background)
{
	if (!background)
		return;
	pthread_mutex_lock(&background->lock);
	background->stop = true;
	pthread_cond_broadcast(&background->changed);
	pthread_mutex_unlock(&background->lock);
	pthread_join(background->thread, NULL);
	background_destroy(background);
}
