/* The process of a user's script, and its connection to this rank. */
#define _GNU_SOURCE /* memfd_create, sigabbrev_np */
#include "runtime/script/link.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <unistd.h>

#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/local.h"
#include "runtime/script/fork_server.h"
#include "runtime/transport/fd_socket.h"

/* A script that is suspended for SUSPENDED_S counts as lost; LOOK_S is the polling interval. */
enum { SUSPENDED_S = 4, LOOK_S = 1 };
enum { PAGE_FLOATS = 16 << 10 }; /* the largest pages in use */

/* Time limit for the process to exit after its connection has closed. Releasing its memory can be
 * slow on a busy machine. */
static const double END_S = 60;

/* Records why the script has failed. */
static int link_fail(struct link *link, const char *text, struct error *err)
{
	error_set(&link->problem, "%s", text);
	link->failed = true;
	*err = link->problem;
	return -1;
}

static int link_fail_by(struct link *link, const struct process_status *status, struct error *err)
{
	struct error why;

	link->finished = status->exited && status->code == 0;
	if (!status->exited) {
		const char *name = sigabbrev_np(status->signal);

		error_set(&why, "the script was killed by SIG%s%s", name ? name : "?",
			  status->signal == SIGKILL ? "; the host may have run out of memory" : "");
		why.kind = status->signal == SIGKILL ? ERROR_KILLED : ERROR_OWN;
	} else if (status->code) {
		error_set(&why, "the script exited with status %d%s; see its log", status->code,
			  link->attached ? "" : " before calling dstrain.attach");
	} else {
		error_set(&why, "the script exited %s",
			  link->attached ? "before training finished"
					 : "without calling dstrain.attach");
	}
	link_fail(link, why.text, err);
	link->problem.kind = err->kind = why.kind;
	return -1;
}

/* The connection has ended, and the process soon does. */
static int link_lost(struct link *link, struct error *err)
{
	struct process_status status;

	link->closed = !link->process.ops;
	if (!link->closed && process_wait(&link->process, clock_now() + END_S, &status))
		return link_fail_by(link, &status, err);
	return link_fail(link, "the script closed its connection to dstrain", err);
}

void link_pass_stop(struct link *link)
{
	if (!link->stops || link->stop_sent || !link->stops(link->stops_arg))
		return;
	link->stop_sent = true;
	kill(process_pid(&link->process), SIGTERM);
}

/* Checks why no message has arrived. Returns 0 if the script is merely busy. */
static int link_look(struct link *link, double *suspended, struct error *err)
{
	struct process_status status;

	if (!link->process.ops) /* its socket has no timeout */
		return link_lost(link, err);
	if (process_wait(&link->process, clock_now(), &status))
		return link_fail_by(link, &status, err);
	link_pass_stop(link);
	if (!process_is_stopped(&link->process))
		*suspended = 0;
	else if (*suspended == 0)
		*suspended = clock_now();
	else if (clock_now() > *suspended + SUSPENDED_S)
		return link_fail(link, "the script is suspended (SIGSTOP)", err);
	return 0;
}

static int link_read(struct link *link, void *out, size_t length, struct error *err)
{
	char *to = out;
	double suspended = 0;

	while (length > 0) {
		ssize_t got = recv(link->socket, to, length, MSG_WAITALL);

		if (got == 0 || (got < 0 && errno == ECONNRESET))
			return link_lost(link, err);
		if (got > 0) {
			to += got;
			length -= (size_t)got;
		} else if (errno != EINTR && link_look(link, &suspended, err) < 0) {
			return -1;
		}
	}
	return 0;
}

int link_send(struct link *link, const struct link_message *message, const void *text,
	      struct error *err)
{
	if (link->failed) {
		*err = link->problem;
		return -1;
	}
	if (!local_send(link->socket, message, sizeof(*message)) ||
	    !local_send(link->socket, text, message->length))
		return link_lost(link, err);
	return 0;
}

int link_send_memory(struct link *link, const struct link_message *message, int memory,
		     struct error *err)
{
	if (fd_socket_pass(link->socket, message, sizeof(*message), &memory, 1, err) < 0)
		return link_lost(link, err);
	return 0;
}

static int link_map(struct link *link, int memory, struct error *err)
{
	void *shared;

	if (memory < 0 || ftruncate(memory, (off_t)link->shared_bytes) < 0)
		return error_set(err, "cannot share memory with the script: %s", strerror(errno));
	shared = mmap(NULL, link->shared_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, memory, 0);
	if (shared == MAP_FAILED)
		return error_set(err, "cannot map memory: %s", strerror(errno));
	link->shared = shared;
	return 0;
}

int link_share(struct link *link, size_t count, struct link_message *message, struct error *err)
{
	SCOPED(file_close) int memory = memfd_create("dstrain", MFD_CLOEXEC);

	link->block = slice_round_up(count, PAGE_FLOATS);
	link->shared_bytes =
		(SCRIPT_BLOCKS * link->block + (size_t)message->memory.order_words) * sizeof(float);
	message->type = MESSAGE_MEMORY;
	message->memory.block_floats = link->block;
	return link_map(link, memory, err) < 0 ? -1 : link_send_memory(link, message, memory, err);
}

float *link_block(const struct link *link, enum script_block block)
{
	return link->shared + (size_t)block * link->block;
}

/* Starts the program, which creates the fork server for later starts. */
static int link_open_first(struct link *link, const struct process_joining *program,
			   struct fork_server *forks, struct error *err)
{
	struct link_message message = { .type = MESSAGE_FORKS };
	SCOPED(file_close) int worker = fork_server_open(forks, err);
	int status = worker < 0 ? -1 : process_start_joining(&link->process, program, err);
	struct error later; /* the next message fails for the same reason */

	if (status == 0)
		link_send_memory(link, &message, worker, &later);
	return status;
}

int link_open(struct link *link, struct process_joining program, struct fork_server *forks,
	      struct error *err)
{
	struct timeval look = { .tv_sec = LOOK_S };
	int pair[2], status = 0;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
		return error_set(err, "cannot create a socket: %s", strerror(errno));
	link->socket = pair[0];
	program.passed = pair[1];
	setsockopt(link->socket, SOL_SOCKET, SO_RCVTIMEO, &look, sizeof(look));
	if (!forks)
		status = process_start_joining(&link->process, &program, err);
	else if (!fork_server_start(forks, &link->process, &program))
		status = link_open_first(link, &program, forks, err);
	file_close(&pair[1]);
	return status;
}

static int receive_any(struct link *link, struct link_message *message, struct error *err)
{
	if (link->failed) {
		*err = link->problem;
		return -1;
	}
	if (link_read(link, message, sizeof(*message), err) < 0)
		return -1;
	link->text.length = 0;
	if (link_read(link, buf_reserve(&link->text, message->length), message->length, err) < 0)
		return -1;
	link->text.length = message->length;
	link->text.data[message->length] = '\0';
	if (message->type != MESSAGE_FAILED)
		return 0;
	link->reported = true;
	return link_fail(link, buf_text(&link->text), err);
}

int link_receive(struct link *link, struct link_message *message, struct error *err)
{
	while (receive_any(link, message, err) == 0) {
		if (message->type == MESSAGE_WARNING && link->warn)
			link->warn(link->warn_arg, buf_text(&link->text));
		else if (message->type == MESSAGE_REPORT && link->report)
			link->report(link->warn_arg, buf_text(&link->text));
		else if (message->type != MESSAGE_WARNING)
			return 0;
	}
	return -1;
}

int link_end(struct link *link, struct error *err)
{
	struct link_message ignored;

	while (link_receive(link, &ignored, err) == 0)
		;
	return link->finished ? 0 : error_prefix(err, "error after training finished");
}

void link_close(struct link *link)
{
	process_release(&link->process);
	file_close(&link->socket);
	buf_release(&link->text);
	if (link->shared)
		munmap(link->shared, link->shared_bytes);
	*link = (struct link){ .socket = -1 };
}

int link_step_flags(bool changed, bool *shares_state)
{
	int flags = (changed ? STEP_CHANGED : 0) | (*shares_state ? STEP_SHARES_STATE : 0);

	*shares_state = false;
	return flags;
}
