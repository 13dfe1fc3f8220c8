/* A child process, on this machine or over SSH, with its three streams. */
#define _GNU_SOURCE /* pipe2, environ, closefrom */
#include "lib/system/process.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/priority.h"

enum { PASSED = 3, PROC_BYTES = 4096 };

/* The state of a local process. */
struct spawned {
	pid_t pid;
	int pidfd;   /* -1: not supported by the kernel, so wait polls every few milliseconds */
	pid_t guard; /* kills its group once `life` is closed; 0: none */
	int life;
	bool spares_group; /* the rest of its process group survives its exit */
	bool reaped;
	struct process_status status;
};

/* [0] is read, [1] is written. */
struct pipes {
	int in[2], out[2], err[2];
	int failure[2]; /* errno of a failed exec; closed by one that works */
};

static const struct pipes no_pipes = { { -1, -1 }, { -1, -1 }, { -1, -1 }, { -1, -1 } };

static void pipes_close(struct pipes *pipes)
{
	for (int i = 0; i < 2; i++) {
		file_close(&pipes->in[i]);
		file_close(&pipes->out[i]);
		file_close(&pipes->err[i]);
		file_close(&pipes->failure[i]);
	}
}

/* Call pipes_close even after a failure. */
static int pipes_open(struct pipes *pipes, struct error *err)
{
	if (pipe2(pipes->in, O_CLOEXEC) == 0 && pipe2(pipes->out, O_CLOEXEC) == 0 &&
	    pipe2(pipes->err, O_CLOEXEC) == 0 && pipe2(pipes->failure, O_CLOEXEC) == 0)
		return 0;
	return error_set(err, "cannot create a pipe: %s", strerror(errno));
}

/* Our environment, overridden by `added`; the texts are borrowed, the caller frees the array. */
static char **environment_with(char *const added[])
{
	size_t count = 0, kept = 0, extra = 0;
	char **all;

	while (environ && environ[count])
		count++;
	while (added && added[extra])
		extra++;
	all = xcalloc(count + extra + 1, sizeof(*all));
	for (size_t i = 0; i < count; i++) {
		size_t name = strcspn(environ[i], "=") + 1;
		bool replaced = false;

		for (size_t j = 0; added && j < extra && !replaced; j++)
			replaced = strncmp(environ[i], added[j], name) == 0;
		if (!replaced)
			all[kept++] = environ[i];
	}
	for (size_t j = 0; added && j < extra; j++)
		all[kept++] = added[j];
	return all;
}

/* Our handlers and mask must not reach the program. */
static void reset_signals(void)
{
	struct sigaction plain = { .sa_handler = SIG_DFL };
	sigset_t none;

	for (int signal = 1; signal < NSIG; signal++)
		sigaction(signal, &plain, NULL);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
}

/* A program about to start. All borrowed. */
struct program {
	const char *path;
	char *const *argv;
	char *const *environment; /* whole */
	const char *directory;	  /* NULL: ours */
	int streams[3], passed;	  /* passed: becomes number 3; -1: none */
	int failure;		  /* gets errno if it cannot start */
	int guarded;		  /* delivers a byte once the guard runs; -1: no guard */
	int umask;		  /* -1: ours */
	const char *mark;	  /* as in struct process_joining */
};

/* Runs in the child, so only async-signal-safe calls. Descriptors are first copied above 3, as a
 * pipe may have the number of a missing stdin. */
static void exec_program(const struct program *program, pid_t parent)
{
	int streams[] = { fcntl(program->streams[0], F_DUPFD_CLOEXEC, PASSED + 1),
			  fcntl(program->streams[1], F_DUPFD_CLOEXEC, PASSED + 1),
			  fcntl(program->streams[2], F_DUPFD_CLOEXEC, PASSED + 1) };
	int passed = program->passed < 0 ? -1 : fcntl(program->passed, F_DUPFD_CLOEXEC, PASSED + 1);
	int failure = fcntl(program->failure, F_DUPFD_CLOEXEC, PASSED + 1);
	int reason;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent)
		_exit(127); /* the parent died before the line above */
	setsid();
	priority_keep();
	reset_signals();
	if (program->umask >= 0)
		umask((mode_t)program->umask);
	for (int i = 0; i < 3; i++)
		if (dup2(streams[i], i) < 0)
			goto out;
	if (passed >= 0 && dup2(passed, PASSED) < 0)
		goto out;
	if (program->directory && chdir(program->directory) < 0)
		goto out;
	if (program->guarded >= 0 && read(program->guarded, &reason, 1) != 1)
		goto out;
	execve(program->path, program->argv, program->environment);
out:
	reason = errno;
	TEMP_FAILURE_RETRY(write(failure, &reason, sizeof(reason)));
	_exit(127);
}

/* The kernel kills a program whose parent dies, but nothing that it has started, such as what a
 * script runs. A shell in a session of its own waits for our death to do that. It finds
 * descendants that have left the process group by their environment. */
static void guard_start(struct spawned *child, const char *mark)
{
	SCOPED_FREE char *script = xasprintf(
		"exec 2>&-; read -r _; kill -s KILL -- -%d; m='%s'; for _ in ${m:+1 2 3}; do "
		"kill -s KILL $(grep -lsF $m /proc/[0-9]*/environ | cut -d/ -f3) || break; done",
		(int)child->pid, mark ? mark : "");
	char shell[] = "/bin/sh", flag[] = "-c";
	char *argv[] = { shell, flag, script, NULL }, *environment[] = { NULL };
	int life[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, life) == 0) {
		child->guard = fork();
		if (child->guard == 0) {
			setsid();
			for (int i = 0; i < PASSED; i++)
				dup2(life[0], i);
			closefrom(PASSED);
			execve(shell, argv, environment);
			_exit(127);
		}
		close(life[0]);
		child->life = life[1];
	}
}

static void guard_end(struct spawned *child)
{
	if (child->guard > 0) {
		shutdown(child->life, SHUT_WR); /* unlike close, also if a fork has a copy */
		TEMP_FAILURE_RETRY(waitpid(child->guard, NULL, 0));
	}
	child->guard = 0;
	file_close(&child->life);
}

/* Records the exit status and kills the rest of its process group, unless it is spared. Only then
 * is the child reaped, so that the signal cannot reach a recycled pid. */
static bool spawned_ended(struct spawned *child)
{
	siginfo_t end = { 0 };

	if (waitid(P_PID, (id_t)child->pid, &end, WEXITED | WNOHANG | WNOWAIT) < 0 ||
	    end.si_pid == 0)
		return false;
	if (!child->spares_group)
		kill(-child->pid, SIGKILL);
	guard_end(child);
	waitid(P_PID, (id_t)child->pid, &end, WEXITED);
	child->reaped = true;
	child->status.exited = end.si_code == CLD_EXITED;
	if (child->status.exited)
		child->status.code = end.si_status;
	else
		child->status.signal = end.si_status;
	return true;
}

static int spawned_wait(void *state, double deadline, struct process_status *status)
{
	struct spawned *child = state;
	struct pollfd end = { .fd = child->pidfd, .events = POLLIN };

	while (!child->reaped && !spawned_ended(child)) {
		int left_ms = clock_poll_ms(deadline);

		if (left_ms == 0)
			return 0;
		poll(&end, 1, child->pidfd < 0 && left_ms > 5 ? 5 : left_ms);
	}
	*status = child->status;
	return 1;
}

static void spawned_kill(void *state, int signal)
{
	struct spawned *child = state;

	if (!child->reaped)
		kill(-child->pid, signal);
}

/* The state is the first field after the program's name, which may contain anything. */
static bool spawned_is_stopped(const void *state)
{
	const struct spawned *child = state;
	SCOPED_FREE char *path = xasprintf("/proc/%d/stat", (int)child->pid);
	SCOPED_BUF struct buf text = { 0 };
	const char *name_end = NULL;

	if (!child->reaped && file_read(&text, path, PROC_BYTES, IGNORE_ERROR) == 0)
		name_end = strrchr(buf_text(&text), ')');
	return name_end && strlen(name_end) > 2 && strchr("Tt", name_end[2]);
}

static void spawned_release(void *state)
{
	struct spawned *child = state;
	struct process_status status;

	spawned_kill(child, SIGKILL);
	spawned_wait(child, INFINITY, &status);
	file_close(&child->pidfd);
	free(child);
}

static const struct process_ops spawned_ops = {
	.wait = spawned_wait,
	.kill = spawned_kill,
	.is_stopped = spawned_is_stopped,
	.release = spawned_release,
};

/* Returns a child of ours as a process without streams. */
static struct process process_of(pid_t pid, bool guarded, const char *mark)
{
	struct spawned *child = xcalloc(1, sizeof(*child));

	child->pid = pid;
	child->life = -1;
	if (guarded)
		guard_start(child, mark);
	child->pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
	return (struct process){ -1, -1, -1, &spawned_ops, child };
}

/* Forks, and waits until exec has succeeded or failed. */
static int spawn(struct process *out, struct pipes *pipes, struct program *program,
		 struct error *err)
{
	pid_t parent = getpid(), pid;
	struct process process;
	int reason = 0; /* errno of a failed exec */

	program->failure = pipes->failure[1];
	pid = fork();
	if (pid == 0)
		exec_program(program, parent);
	if (pid < 0)
		return error_set(err, "cannot start '%s': %s", program->argv[0], strerror(errno));
	process = process_of(pid, program->guarded >= 0, program->mark);
	if (program->guarded >= 0)
		file_write_all(pipes->out[1], "", 1);
	file_close(&pipes->in[0]);
	file_close(&pipes->out[1]);
	file_close(&pipes->err[1]);
	file_close(&pipes->failure[1]);
	TEMP_FAILURE_RETRY(read(pipes->failure[0], &reason, sizeof(reason)));
	if (reason == 0) {
		*out = process;
		return 0;
	}
	process_release(&process);
	return error_set(err, "cannot start '%s': %s", program->argv[0], strerror(reason));
}

static int take_stream(int *fd)
{
	int taken = *fd;

	*fd = -1;
	fcntl(taken, F_SETFL, fcntl(taken, F_GETFL) | O_NONBLOCK);
	return taken;
}

/* With `streams` of the caller, or with pipes if NULL. */
static int start_child(struct process *out, char *const argv[], char *const environment[],
		       const int *streams, struct error *err)
{
	SCOPED_FREE char **all = environment_with(environment);
	SCOPED(pipes_close) struct pipes pipes = no_pipes;
	struct program program = { .path = argv[0],
				   .argv = argv,
				   .environment = all,
				   .passed = -1,
				   .guarded = -1,
				   .umask = -1 };

	if (pipes_open(&pipes, err) < 0)
		return -1;
	program.streams[0] = streams ? streams[0] : pipes.in[0];
	program.streams[1] = streams ? streams[1] : pipes.out[1];
	program.streams[2] = streams ? streams[2] : pipes.err[1];
	if (spawn(out, &pipes, &program, err) < 0)
		return -1;
	if (!streams) {
		out->in = take_stream(&pipes.in[1]);
		out->out = take_stream(&pipes.out[0]);
		out->err = take_stream(&pipes.err[0]);
	}
	return 0;
}

int process_start(struct process *out, char *const argv[], char *const environment[],
		  struct error *err)
{
	return start_child(out, argv, environment, NULL, err);
}

int process_start_on(struct process *out, char *const argv[], const int streams[3],
		     struct error *err)
{
	return start_child(out, argv, NULL, streams, err);
}

int process_start_shell(struct process *out, const char *command, char *const environment[],
			int input, struct error *err)
{
	const int streams[] = { input, STDERR_FILENO, STDERR_FILENO };
	char shell[] = "/bin/sh", flag[] = "-c";
	int mask = file_user_umask();
	SCOPED_FREE char *line =
		mask < 0 ? xstrdup(command) : xasprintf("umask %03o; %s", (unsigned)mask, command);
	char *argv[] = { shell, flag, line, NULL };

	if (start_child(out, argv, environment, streams, err) < 0)
		return -1;
	((struct spawned *)out->state)->spares_group = true;
	return 0;
}

/* Finds a program as a shell does; the name itself if there is none. Caller frees. */
static char *search(const char *name, char *const environment[])
{
	const char *dirs = "/usr/local/bin:/usr/bin:/bin";
	char *found = NULL;

	for (size_t i = 0; environment[i]; i++)
		if (strncmp(environment[i], "PATH=", 5) == 0)
			dirs = environment[i] + 5;
	if (!strchr(name, '/'))
		found = path_find_program(name, dirs);
	return found ? found : xstrdup(name);
}

int process_start_joining(struct process *out, const struct process_joining *joining,
			  struct error *err)
{
	SCOPED_FREE char **all = environment_with(joining->environment);
	SCOPED_FREE char *path = search(joining->argv[0], all);
	struct program program = { .path = path,
				   .argv = joining->argv,
				   .environment = all,
				   .directory = joining->directory,
				   .streams = { -1, STDERR_FILENO, STDERR_FILENO },
				   .passed = joining->passed,
				   .mark = joining->mark,
				   .umask = file_user_umask() };
	SCOPED(pipes_close) struct pipes pipes = no_pipes;
	SCOPED(file_close) int nowhere = -1;

	if (pipes_open(&pipes, err) < 0)
		return -1;
	if (joining->outputs)
		memcpy(&program.streams[1], joining->outputs, 2 * sizeof(int));
	if (joining->quiet)
		program.streams[1] = program.streams[2] = nowhere =
			open("/dev/null", O_WRONLY | O_CLOEXEC);
	program.streams[0] = pipes.in[0]; /* at its end, as the other one closes */
	program.guarded = pipes.out[0];
	return spawn(out, &pipes, &program, err);
}

int process_adopt(struct process *out, int pid)
{
	struct rlimit limit;
	siginfo_t end;

	if (waitid(P_PID, (id_t)pid, &end, WEXITED | WNOHANG | WNOWAIT) < 0)
		return -1;
	for (int i = 0; i < RLIM_NLIMITS; i++)
		if (getrlimit((__rlimit_resource_t)i, &limit) == 0)
			prlimit(pid, (__rlimit_resource_t)i, &limit, NULL);
	*out = process_of(pid, true, NULL);
	return 0;
}

int process_pid(const struct process *process)
{
	const struct spawned *child = process->state;

	return process->ops == &spawned_ops && !child->reaped ? (int)child->pid : 0;
}

bool process_is_stopped(const struct process *process)
{
	return process->ops && process->ops->is_stopped && process->ops->is_stopped(process->state);
}

int process_wait(struct process *process, double deadline, struct process_status *status)
{
	assert(process->ops);
	return process->ops->wait(process->state, deadline, status);
}

void process_kill(struct process *process, int signal)
{
	if (process->ops)
		process->ops->kill(process->state, signal);
}

void process_release(struct process *process)
{
	if (!process->ops)
		return;
	file_close(&process->in);
	file_close(&process->out);
	file_close(&process->err);
	process->ops->release(process->state);
	*process = (struct process){ 0 };
}
