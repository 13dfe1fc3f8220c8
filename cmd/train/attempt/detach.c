/* Moves a run to the background. */
#define _GNU_SOURCE /* pipe2, closefrom */
#include "cmd/train/attempt/detach.h"

#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cmd/cli/cmd.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/backlog.h"
#include "lib/system/child.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/terminal.h"

enum { READ_BYTES = 4096 };

#define LOGIND_S 2.0

static volatile pid_t child;
static int parent_pipe = -1;
static char *log_file;

/* Forwards the terminal's signals to the child, which has a session of its own. */
static void forward_signal(int signal)
{
	int saved = errno;

	kill(child, signal);
	errno = saved;
}

static void forward_signals(void)
{
	static const int signals[] = { SIGINT, SIGTERM, SIGUSR1, SIGQUIT };
	struct sigaction action = { .sa_handler = forward_signal, .sa_flags = SA_RESTART };

	sigemptyset(&action.sa_mask);
	for (size_t i = 0; i < ARRAY_SIZE(signals); i++)
		sigaction(signals[i], &action, NULL);
	signal(SIGHUP, SIG_IGN);
}

static int exit_status_of(pid_t pid)
{
	int status = 0;

	while (waitpid(pid, &status, 0) < 0 && errno == EINTR)
		;
	return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}

static void start_session(int word, bool keeps_input)
{
	int null = open("/dev/null", O_RDWR | O_CLOEXEC);

	setsid();
	if (!keeps_input)
		dup2(null, STDIN_FILENO);
	/* Closes inherited descriptors: their other ends must not wait for the run. */
	parent_pipe = dup2(word, STDERR_FILENO + 1);
	fcntl(parent_pipe, F_SETFD, FD_CLOEXEC);
	closefrom(STDERR_FILENO + 2); /* also where Linux has no close_range */
}

/* Applies KillExcludeUsers, KillOnlyUsers and KillUserProcesses as logind.conf(5) describes. */
static bool logind_kills(const char *user)
{
	char shell[] = "/bin/sh", flag[] = "-c",
	     query[] = "exec busctl get-property org.freedesktop.login1 /org/freedesktop/login1 "
		       "org.freedesktop.login1.Manager KillExcludeUsers KillOnlyUsers "
		       "KillUserProcesses";
	char *argv[] = { shell, flag, query, NULL };
	SCOPED_FREE char *quoted = xasprintf("\"%s\"", user);
	SCOPED_BUF struct buf answer = { 0 };
	bool answered = child_run(argv, LOGIND_S, &answer, IGNORE_ERROR) == 0;
	char *rest;
	const char *excluded, *only;

	buf_add(&answer, "", 0);
	rest = answered ? answer.data : NULL;
	excluded = strsep(&rest, "\n");
	only = strsep(&rest, "\n");
	if (!rest || strstr(excluded, quoted) || (!strchr(excluded, '"') && !strcmp(user, "root")))
		return false;
	return strchr(only, '"') ? strstr(only, quoted) != NULL : !strcmp(rest, "b true\n");
}

/* Lingering protects a process only after it has left the scope of the login session. */
static bool outlives_session(const char *user)
{
	SCOPED_FREE char *linger = path_join("/var/lib/systemd/linger", user);
	SCOPED_BUF struct buf groups = { 0 };

	return file_exists(linger) &&
	       file_read(&groups, "/proc/self/cgroup", 1 << 20, IGNORE_ERROR) == 0 &&
	       !strstr(buf_text(&groups), "/session-");
}

static bool dies_at_logout(void)
{
	const char *user = getenv("LOGNAME");

	return getenv("XDG_SESSION_ID") && user && !outlives_session(user) && logind_kills(user);
}

static int fork_session(bool keeps_input, int *status, char **run_dir, struct error *err)
{
	sigset_t all, before;
	SCOPED_BUF struct buf word = { 0 };
	int ends[2];

	*run_dir = NULL;
	if (pipe2(ends, O_CLOEXEC) < 0)
		return error_set(err, "cannot create a pipe: %s", strerror(errno));
	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, &before); /* until both processes have their handlers */
	child = fork();
	if (child < 0) {
		sigprocmask(SIG_SETMASK, &before, NULL);
		return error_set(err, "cannot start a process: %s", strerror(errno));
	}
	if (child == 0) {
		start_session(ends[1], keeps_input);
		sigprocmask(SIG_SETMASK, &before, NULL);
		return 0;
	}
	close(ends[1]);
	forward_signals();
	sigprocmask(SIG_SETMASK, &before, NULL);
	/* The child sends the run directory when training begins, and nothing if it ends before. */
	while (file_read_more(&word, ends[0], READ_BYTES) > 0)
		;
	close(ends[0]);
	*status = EXIT_DONE;
	if (word.length)
		*run_dir = buf_take(&word);
	else
		*status = exit_status_of(child);
	return 1;
}

int detach_fork(int *status, char **run_dir, struct error *err)
{
	if (dies_at_logout())
		log_warn("systemd-logind will kill this run when you log out "
			 "(KillUserProcesses=yes); "
			 "run `loginctl enable-linger`, and start dstrain with "
			 "`systemd-run --user --scope`");
	return fork_session(false, status, run_dir, err);
}

int detach_service(struct error *err)
{
	SCOPED_FREE char *word = NULL;
	int status, forked;

	if (dies_at_logout())
		return error_set(err, "systemd-logind kills a user's processes at logout there "
				      "(KillUserProcesses=yes)");
	forked = fork_session(true, &status, &word, err);
	if (forked > 0)
		_exit(status);
	return forked;
}

void detach_start(char *const argv[])
{
	struct process process = { .in = -1, .out = -1, .err = -1 };
	struct process_status ignored;
	struct error err;

	if (process_start_joining(&process, &(struct process_joining){ argv, .passed = -1 }, &err) <
	    0)
		log_error("%s", err.text);
	else
		process_wait(&process, INFINITY, &ignored);
	process_release(&process);
}

static void append_to_log(const void *bytes, size_t length)
{
	backlog_append(log_file, BACKLOG_LOG, bytes, length);
}

void detach_begun(const char *run_dir, const char *log_path)
{
	int log = open(log_path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);

	if (log < 0)
		log = open("/dev/null", O_WRONLY | O_CLOEXEC);
	log_file = log_file ? log_file : xstrdup(log_path);
	terminal_redirect(append_to_log);
	dup2(log, STDOUT_FILENO);
	dup2(log, STDERR_FILENO);
	close(log);
	file_write_all(parent_pipe, run_dir, strlen(run_dir));
	file_close(&parent_pipe);
}
