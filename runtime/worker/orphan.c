/* Workers that have lost contact with their orchestrator. */
#include "runtime/worker/orphan.h"

#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/clock.h"
#include "lib/system/divert.h"
#include "lib/system/file.h"
#include "lib/system/local.h"
#include "runtime/transport/fd_socket.h"

#define HAND_S 5.0 /* for a process to hand over its streams, or to take them */
#define LOOK_S 0.1
#define EXEC_S 0.25 /* a worker has no socket while it executes its program again */

enum { ORPHANS = 1024, STREAMS = 3 }; /* ORPHANS: most on a host */

void orphan_listen(struct fd_socket *out, uint64_t run)
{
	for (uint32_t number = 0; number < ORPHANS; number++)
		if (fd_socket_open_named(out, run, number, IGNORE_ERROR) == 0)
			return;
	*out = (struct fd_socket){ .fd = -1 };
}

int orphan_accept(struct fd_socket *fd_socket, struct error *err)
{
	int from = fd_socket_accept(fd_socket), streams[STREAMS], status;
	char word;

	if (from < 0)
		return error_set(
			err,
			"cannot reconnect to the waiting worker: the connection failed or came "
			"from another user");
	status = fd_socket_take(from, &word, sizeof(word), streams, STREAMS, HAND_S, err);
	if (status == 0) {
		if (send(from, &word, sizeof(word), MSG_NOSIGNAL) < 0)
			status = error_set(err, "cannot reconnect to the waiting worker: the "
						"connecting process exited");
		for (int i = 0; i < STREAMS; i++) {
			if (status == 0)
				divert_replace(streams[i], i);
			close(streams[i]);
		}
	}
	close(from);
	if (status == 0)
		fd_socket_close(fd_socket);
	return status;
}

/* True if the last orchestrator was only suspended or disconnected, and sends again. */
static bool has_input(void)
{
	int bytes = 0;

	return ioctl(STDIN_FILENO, FIONREAD, &bytes) == 0 && bytes > 0;
}

int orphan_wait(const struct orphan_terms *terms, struct error *err)
{
	double deadline = clock_now() + terms->wait_s;
	struct fd_socket fd_socket;
	int status = -1, last = STDIN_FILENO;

	orphan_listen(&fd_socket, terms->run);
	while (status < 0 && clock_now() < deadline) {
		struct pollfd polls[] = { { .fd = fd_socket.fd, .events = POLLIN },
					  { .fd = last, .events = POLLIN } };

		if (poll(polls, 2, clock_poll_ms(deadline)) <= 0)
			continue;
		if (polls[1].revents && has_input())
			status = 0;
		else if (polls[0].revents)
			status = orphan_accept(&fd_socket, err);
		last = polls[1].revents ? -1 : last; /* it has ended */
	}
	fd_socket_close(&fd_socket);
	return status;
}

/* Returns the directory of the orphan in /proc, open, if it has taken the streams; else -1. */
static int give_streams(int to, struct error *err)
{
	static const int streams[STREAMS] = { STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO };
	struct pollfd answer = { .fd = to, .events = POLLIN };
	SCOPED_FREE char *path = xasprintf("/proc/%d", local_peer_pid(to));
	int process = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	char word = 0;

	if (process >= 0 && fd_socket_pass(to, &word, sizeof(word), streams, STREAMS, err) == 0 &&
	    poll(&answer, 1, (int)(1000 * HAND_S)) > 0 && recv(to, &word, sizeof(word), 0) == 1)
		return process;
	file_close(&process);
	return -1;
}

/* The files of a process vanish with it, whoever gets its number next. */
static bool lives(int process)
{
	return faccessat(process, "stat", R_OK, 0) == 0;
}

int orphan_adopt(uint64_t run, struct error *err)
{
	for (uint32_t attempt = 0; attempt < 2 * ORPHANS; attempt++) {
		int to, process;

		if (attempt == ORPHANS)
			clock_sleep(EXEC_S);
		to = fd_socket_connect_named(run, attempt % ORPHANS, err);
		if (to < 0)
			continue;
		process = give_streams(to, err);
		close(to);
		if (process < 0)
			continue;
		while (lives(process))
			clock_sleep(LOOK_S);
		close(process);
		return 0;
	}
	return error_set(err, "no surviving worker of run %016" PRIx64 " on this host", run);
}
