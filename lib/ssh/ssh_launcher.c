/* Starts local programs that connect to a host, such as ssh and srun. */
#include "lib/ssh/ssh_launcher.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/process.h"
#include "lib/system/thread.h"

/* A program for the thread to start. */
struct launch {
	char *const *argv;
	const int *streams;
	struct process *process;
	struct error *err;
	int status;
	bool done;
};

struct ssh_launcher {
	pthread_t thread;
	pthread_mutex_t lock;
	pthread_cond_t changed;
	struct launch *launch; /* under lock */
	bool closing;	       /* under lock */
};

static void *start_programs(void *arg)
{
	struct ssh_launcher *launcher = arg;

	pthread_mutex_lock(&launcher->lock);
	while (!launcher->closing) {
		struct launch *launch = launcher->launch;

		if (launch && !launch->done) {
			launch->status = process_start_on(launch->process, launch->argv,
							  launch->streams, launch->err);
			launch->done = true;
			pthread_cond_broadcast(&launcher->changed);
		}
		pthread_cond_wait(&launcher->changed, &launcher->lock);
	}
	pthread_mutex_unlock(&launcher->lock);
	return NULL;
}

static void launcher_free(struct ssh_launcher *launcher)
{
	pthread_cond_destroy(&launcher->changed);
	pthread_mutex_destroy(&launcher->lock);
	free(launcher);
}

int ssh_launcher_open(struct ssh_launcher **out, struct error *err)
{
	struct ssh_launcher *launcher = xcalloc(1, sizeof(*launcher));

	pthread_mutex_init(&launcher->lock, NULL);
	pthread_cond_init(&launcher->changed, NULL);
	if (thread_start(&launcher->thread, start_programs, launcher, err) < 0) {
		launcher_free(launcher);
		return -1;
	}
	*out = launcher;
	return 0;
}

int ssh_launcher_start(struct ssh_launcher *launcher, char *const argv[], const int streams[3],
		       struct process *out, struct error *err)
{
	struct launch launch = { .argv = argv, .streams = streams, .process = out, .err = err };

	pthread_mutex_lock(&launcher->lock);
	while (launcher->launch)
		pthread_cond_wait(&launcher->changed, &launcher->lock);
	launcher->launch = &launch;
	pthread_cond_broadcast(&launcher->changed);
	while (!launch.done)
		pthread_cond_wait(&launcher->changed, &launcher->lock);
	launcher->launch = NULL;
	pthread_cond_broadcast(&launcher->changed);
	pthread_mutex_unlock(&launcher->lock);
	return launch.status;
}

void ssh_launcher_close(struct ssh_launcher *launcher)
{
	if (!launcher)
		return;
	pthread_mutex_lock(&launcher->lock);
	launcher->closing = true;
	pthread_cond_broadcast(&launcher->changed);
	pthread_mutex_unlock(&launcher->lock);
	pthread_join(launcher->thread, NULL);
	launcher_free(launcher);
}

int ssh_launcher_pair(int *ours, int *theirs, struct error *err)
{
	int pair[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
		return error_set(err, "cannot create a socket pair: %s", strerror(errno));
	fcntl(pair[0], F_SETFL, fcntl(pair[0], F_GETFL) | O_NONBLOCK);
	*ours = pair[0];
	*theirs = pair[1];
	return 0;
}
