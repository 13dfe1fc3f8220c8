/* The lock that allows one server per queue, and the replacement of an unsuitable server. */
#define _DEFAULT_SOURCE /* realpath */
#include "cmd/queue/server_lock.h"

#include <signal.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/process_limits.h"
#include "lib/queue/queue_lock.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/lock.h"
#include "lib/system/log.h"

#define LOCK_FILE "serve.lock"
#define PROBE_S	  0.1 /* other commands hold the lock for an instant to test it */
#define STOP_S	  30.0
#define LOOK_S	  0.01

struct lock *server_lock(const struct job_queue *queue)
{
	SCOPED_FREE char *path = path_join(queue->journal.dir, LOCK_FILE);

	return queue_lock_take(path, PROBE_S);
}

bool server_is_active(const struct job_queue *queue)
{
	SCOPED_FREE char *path = path_join(queue->journal.dir, LOCK_FILE);

	return lock_is_held(path, NULL);
}

static bool has_deleted_program(int pid)
{
	SCOPED_FREE char *link = xasprintf("/proc/%d/exe", pid), *program = realpath(link, NULL);

	return !program;
}

/* A process can only lower its priority and hard limits. So the least restricted process should be
 * the server; if neither is less restricted in every respect, the server stays. */
static bool is_too_restricted(int pid)
{
	SCOPED_JSON struct json *ours = process_limits_of(0), *servers = process_limits_of(pid);
	const char *missing = process_limits_exceed(ours, servers);
	bool replace = missing && !process_limits_exceed(servers, ours);

	if (missing && !replace)
		log_warn("the queue server runs with a stricter %s than this shell, and the job "
			 "may inherit that limit; to restart the server, add a job from a shell "
			 "without nice or ulimit restrictions",
			 missing);
	return replace;
}

/* Earlier releases record no holder. Neither has a new server in its first instant. */
static bool is_earlier_release(const char *path)
{
	double deadline = clock_now() + PROBE_S;
	struct lock_holder holder;

	while (lock_is_held(path, &holder) && !holder.pid) {
		if (clock_now() >= deadline)
			return true;
		clock_sleep(LOOK_S);
	}
	return false;
}

int server_retire(const struct job_queue *queue, bool chained, struct error *err)
{
	SCOPED_FREE char *path = path_join(queue->journal.dir, LOCK_FILE);
	bool earlier = is_earlier_release(path);
	int pid = queue_lock_local_pid(path);
	double deadline = clock_now() + STOP_S;

	if (pid && (earlier || has_deleted_program(pid) || is_too_restricted(pid)) &&
	    kill(pid, SIGTERM) == 0)
		while (queue_lock_local_pid(path) == pid && clock_now() < deadline)
			clock_sleep(LOOK_S);
	if (earlier && chained && is_earlier_release(path))
		return error_set(err,
				 "the running queue server (lock file '%s') is from an older "
				 "version of dstrain that ignores --after and --retries; stop "
				 "the server on the machine where it runs",
				 path);
	return 0;
}
