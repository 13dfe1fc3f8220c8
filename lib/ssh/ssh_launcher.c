/* Starts local programs that connect to a host, such as ssh and srun. */
#include "lib/ssh/ssh_launcher.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/background.h"
#include "lib/system/process.h"

struct ssh_launcher {
	struct background *thread;
	pthread_mutex_t lock; /* held during a launch */
	struct launch {
		char *const *argv;
		const int *streams;
		struct process *process;
		struct error *err;
		int status;
	} launch;
};

/* The job itself succeeds, so that the thread starts later programs too. */
static int start_program(void *arg, size_t number, struct error *err)
{
	struct launch *launch = arg;

	(void)number;
	(void)err;
	launch->status =
		process_start_on(launch->process, launch->argv, launch->streams, launch->err);
	return 0;
}

int ssh_launcher_open(struct ssh_launcher **out, struct error *err)
{
	SCOPED_FREE struct ssh_launcher *launcher = xcalloc(1, sizeof(*launcher));

	launcher->thread = background_new(start_program, &launcher->launch, err);
	if (!launcher->thread)
		return -1;
	pthread_mutex_init(&launcher->lock, NULL);
	*out = TAKE(launcher);
	return 0;
}

int ssh_launcher_start(struct ssh_launcher *launcher, char *const argv[], const int streams[3],
		       struct process *out, struct error *err)
{
	int status;

	pthread_mutex_lock(&launcher->lock);
	launcher->launch = (struct launch){ argv, streams, out, .err = err };
	background_wait(launcher->thread, background_add(launcher->thread), IGNORE_ERROR);
	status = launcher->launch.status;
	pthread_mutex_unlock(&launcher->lock);
	return status;
}

void ssh_launcher_close(struct ssh_launcher *launcher)
{
	if (!launcher)
		return;
	background_free(launcher->thread);
	pthread_mutex_destroy(&launcher->lock);
	free(launcher);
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
