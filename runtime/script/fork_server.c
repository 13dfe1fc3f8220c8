/* Forks later starts of a script from a process that has its imports. */
#define _GNU_SOURCE /* pipe2 */
#include "runtime/script/fork_server.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/process.h"
#include "runtime/transport/fd_socket.h"

#define VARIABLE "DSTRAIN_FORK_SERVER" /* for the next program of this process */
#define ANSWER_S 10.0
#define END_S	 0.5
#define LOOK_S	 0.001

static void add_word(struct buf *request, const char *word)
{
	buf_add(request, word, strlen(word) + 1);
}

/* The directory, the number of arguments, these, and the variables: "NAME=value". */
static void add_request(struct buf *request, const struct process_joining *program)
{
	size_t i = 0;

	while (program->argv[i])
		i++;
	add_word(request, program->directory ? program->directory : ".");
	add_word(request, units_format("%zu", i).text);
	for (i = 0; program->argv[i]; i++)
		add_word(request, program->argv[i]);
	for (i = 0; program->environment[i]; i++)
		add_word(request, program->environment[i]);
}

/* Waits for the pid of a new process. 0: there is none. */
static int take_pid(struct fork_server *server)
{
	struct pollfd there = { .fd = server->socket, .events = POLLIN };
	int pids[2]; /* of the new process, and of the server */

	if (poll(&there, 1, clock_poll_ms(clock_now() + ANSWER_S)) <= 0 ||
	    recv(server->socket, pids, sizeof(pids), 0) != sizeof(pids))
		return 0;
	server->pid = pids[1];
	return pids[0];
}

/* Returns the pid of the new process, which waits for a byte in `go`; 0: there is none. */
static int request_start(struct fork_server *server, const struct process_joining *program, int go)
{
	int output = program->quiet ? open("/dev/null", O_WRONLY | O_CLOEXEC) : STDERR_FILENO;
	const int passed[] = { program->passed, output, go };
	SCOPED_BUF struct buf request = { 0 };
	int pid = 0;

	add_request(&request, program);
	if (fd_socket_pass(server->socket, request.data, request.length, passed, ARRAY_SIZE(passed),
			   IGNORE_ERROR) == 0)
		pid = take_pid(server);
	if (program->quiet)
		file_close(&output);
	return pid;
}

bool fork_server_start(struct fork_server *server, struct process *out,
		       const struct process_joining *program)
{
	int go[2], pid;
	bool started;

	if (!server->socket || pipe2(go, O_CLOEXEC) < 0)
		return false;
	pid = request_start(server, program, go[0]);
	started = pid > 0 && process_adopt(out, pid) == 0;
	if (started)
		file_write_all(go[1], "", 1);
	close(go[0]);
	close(go[1]);
	if (!started)
		fork_server_release(server);
	return started;
}

int fork_server_open(struct fork_server *server, struct error *err)
{
	int pair[2];

	/* Its new processes are orphans, and so become our children. */
	prctl(PR_SET_CHILD_SUBREAPER, 1);
	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
		return error_set(err, "cannot create a socket: %s", strerror(errno));
	server->socket = pair[0];
	return pair[1];
}

void fork_server_release(struct fork_server *server)
{
	if (server->socket)
		close(server->socket);
	/* A server for many starts may have a successor: fork_server_end waits for both. */
	if (server->once && server->pid && waitpid(server->pid, NULL, WNOHANG) == 0) {
		kill(server->pid, SIGKILL);
		waitpid(server->pid, NULL, 0);
	}
	server->socket = server->pid = 0;
}

void fork_server_end(struct fork_server *server)
{
	double deadline = clock_now() + END_S;

	fork_server_release(server);
	while (waitpid(-1, NULL, WNOHANG) >= 0 && clock_now() < deadline)
		clock_sleep(LOOK_S);
}

void fork_server_bequeath(const struct fork_server *server)
{

	if (!server->socket)
		return;
	fcntl(server->socket, F_SETFD, 0);
	setenv(VARIABLE, units_format("%d", server->socket).text, 1);
}

void fork_server_inherit(struct fork_server *server)
{
	const char *value = getenv(VARIABLE);

	if (!value)
		return;
	if (sscanf(value, "%9d", &server->socket) == 1)
		fcntl(server->socket, F_SETFD, FD_CLOEXEC);
	unsetenv(VARIABLE);
}
