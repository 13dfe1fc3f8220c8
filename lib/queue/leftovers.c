/* Processes of a job's previous attempt, which must be gone before the next attempt starts. */
#define _GNU_SOURCE /* syscall */
#include "lib/queue/leftovers.h"

#include <dirent.h>
#include <errno.h>
#include <math.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/machines.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/sock.h"

#define RECHECK_S  1.0
#define PATIENCE_S 600.0 /* the longest default of --patience */
#define MARGIN_S   10.0

static bool has_variable(int pid, const char *variable)
{
	SCOPED_FREE char *path = xasprintf("/proc/%d/environ", pid);
	SCOPED_BUF struct buf text = { 0 };
	struct stat file;
	bool found = false;

	if (stat(path, &file) == 0 && file.st_uid == geteuid() &&
	    file_read(&text, path, SIZE_MAX / 2, IGNORE_ERROR) == 0) {
		const char *all = buf_text(&text);

		for (size_t at = 0; at < text.length && !found; at += strlen(all + at) + 1)
			found = strcmp(all + at, variable) == 0;
	}
	return found;
}

/* Checks the variable again after opening the pidfd, so that a reused pid is never signalled. */
static void kill_and_wait(int pid, const char *variable)
{
	struct pollfd process = { .fd = (int)syscall(SYS_pidfd_open, pid, 0), .events = POLLIN };

	if (has_variable(pid, variable)) {
		log_info("killing process %d, left over from the job's previous attempt", pid);
		if (process.fd < 0) /* before Linux 5.3 */
			kill(pid, SIGKILL);
		else if (syscall(SYS_pidfd_send_signal, process.fd, SIGKILL, NULL, 0) == 0)
			while (poll(&process, 1, -1) < 0 && errno == EINTR)
				;
	}
	file_close(&process.fd);
}

void leftovers_kill(const char *variable)
{
	for (bool found = true; found;) { /* again, as they may have forked */
		SCOPED_DIR DIR *proc = opendir("/proc");
		const struct dirent *entry;

		found = false;
		while (proc && (entry = readdir(proc))) {
			int pid;

			if (sscanf(entry->d_name, "%9d", &pid) != 1 || pid == getpid() ||
			    !has_variable(pid, variable))
				continue;
			kill_and_wait(pid, variable);
			found = true;
		}
	}
}

/* Returns the time until workers without an orchestrator have exited by themselves. */
static double lease_left_s(const struct queue_job *job)
{
	const char *given = json_get_text(job->facts, "patience");
	double patience_s = PATIENCE_S;

	if (given)
		units_seconds(&patience_s, given, IGNORE_ERROR);
	return job->changed + sock_silence(patience_s) + MARGIN_S - clock_wall();
}

static bool has_worker(const struct machine *machine, unsigned id)
{
	for (size_t i = 0; i < machine->worker_count; i++)
		if (machine->workers[i] == id)
			return true;
	return false;
}

static bool may_run_on(struct machine *machine, const struct queue_job *job, struct buf *why)
{
	double age_s = clock_now() - machine->asked, ended_s = clock_wall() - job->changed;
	bool outdated = machine->asked == 0 || (ended_s >= 0 && age_s > ended_s);
	bool found = !machine->silent && has_worker(machine, job->id);

	if (machine->silent) {
		bool waits = job->aborted && lease_left_s(job) > 0;

		if (waits && why)
			buf_addf(why,
				 "%s is unreachable; waiting up to %.0f s for the job's workers "
				 "there to exit; if they have already exited, run: dstrain queue "
				 "resume %u",
				 machine->label, lease_left_s(job), job->id);
		return waits;
	}
	if (outdated || (found && age_s >= RECHECK_S))
		machine->needed = machine->asked;
	if (found && why)
		buf_addf(why, "waiting for the job's old workers on %s to exit", machine->label);
	return outdated || found;
}

bool leftovers_may_run(const struct machines *machines, const struct queue_job *job,
		       struct buf *why)
{
	bool may_run = false;

	if (!job->starts || !queue_job_is_ready(job, INFINITY))
		return false;
	for (size_t i = 0; i < job->host_count; i++) {
		struct machine *machine = machines_find(machines, job->hosts[i].machine);

		/* On this machine, the job's process kills them, unless they are to be adopted. */
		if (!job->hosts[i].used || !machine ||
		    (strcmp(machine->name, "local") == 0 && !json_get(job->facts, "orphans")))
			continue;
		may_run |= may_run_on(machine, job, may_run ? NULL : why);
	}
	return may_run;
}
