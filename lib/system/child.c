/* Exchanges bytes with a local or remote process through buffers, until a deadline. */
#include "lib/system/child.h"

#include <errno.h>
#include <math.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/stop.h"

#define POLL_S 0.1 /* interval of checks of `stop` */
#define KILL_S 5.0 /* for a killed process to end; one that is stuck in a driver may never */

enum {
	PIECE_BYTES = 1 << 16, /* the capacity of a pipe */
	ERRORS_BYTES = 1 << 16,
	QUOTED_BYTES = 600,
};

static void keep_tail(struct buf *stream, size_t most)
{
	if (stream->length > most)
		buf_consume(stream, stream->length - most);
}

/* Closes *fd at its end or on error. */
static void read_stream(int *fd, struct buf *into, size_t most)
{
	ssize_t got = file_read_more(into, *fd, most);

	if (got == 0 || (got < 0 && errno != EAGAIN))
		file_close(fd);
}

/* Avoids SIGPIPE, which not all commands ignore. Remote processes have sockets, and local processes
 * have pipes. */
static ssize_t write_stream(int fd, const char *bytes, size_t length)
{
	struct pollfd stream = { .fd = fd, .events = POLLOUT };
	ssize_t sent = send(fd, bytes, length, MSG_NOSIGNAL | MSG_DONTWAIT);

	if (sent >= 0 || errno != ENOTSOCK)
		return sent;
	if (poll(&stream, 1, 0) <= 0 || !(stream.revents & POLLERR))
		return write(fd, bytes, length);
	errno = EPIPE;
	return -1;
}

/* A process that has stopped reading is no error here: its exit status gives the reason. */
void child_send(struct child *child)
{
	struct buf *input = &child->input;
	int *fd = &child->process.in;

	if (*fd >= 0 && input->length) {
		ssize_t sent =
			write_stream(*fd, input->data + child->sent, input->length - child->sent);

		if (sent > 0)
			child->sent += (size_t)sent;
		else if (errno != EAGAIN && errno != EINTR)
			file_close(fd);
	}
	if (*fd >= 0 && child->sent < input->length)
		return;
	buf_consume(input, input->length);
	child->sent = 0;
	if (child->ends_input)
		file_close(fd);
}

static enum child_state find_state(const struct child *child, double deadline)
{
	if (child->stop && *child->stop)
		return CHILD_INTERRUPTED;
	if (child->limit && child->output.length > child->limit)
		return CHILD_OVERFLOWED;
	if (child->process.out < 0 && child->process.err < 0)
		return CHILD_CLOSED;
	return clock_now() >= deadline ? CHILD_TIMED_OUT : CHILD_RUNNING;
}

bool child_pump(struct child *child, double deadline)
{
	struct process *process = &child->process;
	bool sends = child->input.length || child->ends_input;
	struct pollfd polls[] = { { .fd = sends ? process->in : -1, .events = POLLOUT },
				  { .fd = process->out, .events = POLLIN },
				  { .fd = process->err, .events = POLLIN } };

	child->state = find_state(child, deadline);
	if (child->state != CHILD_RUNNING)
		return false;
	poll(polls, ARRAY_SIZE(polls), clock_poll_ms(fmin(deadline, clock_now() + POLL_S)));
	if (polls[0].revents || process->in < 0)
		child_send(child);
	if (polls[1].revents)
		read_stream(&process->out, &child->output, child->is_unbuffered ? 1 : PIECE_BYTES);
	if (polls[2].revents)
		read_stream(&process->err, &child->errors, PIECE_BYTES);
	keep_tail(&child->errors, ERRORS_BYTES);
	return true;
}

char *child_line(struct child *child, double deadline)
{
	struct buf *output = &child->output;
	size_t searched = 0;
	const char *end;
	char *line;

	while (!(end = memchr(buf_text(output) + searched, '\n', output->length - searched))) {
		searched = output->length;
		if (child->process.out < 0) {
			child->state = CHILD_CLOSED;
			return NULL;
		}
		if (!child_pump(child, deadline))
			return NULL;
	}
	line = xstrndup(output->data, (size_t)(end - output->data));
	buf_consume(output, (size_t)(end - output->data) + 1);
	return line;
}

bool child_wait(struct child *child, double deadline)
{
	while (child_pump(child, deadline))
		;
	if (child->state != CHILD_CLOSED)
		return false;
	if (process_wait(&child->process, deadline, &child->status))
		return true;
	child->state = CHILD_TIMED_OUT;
	return false;
}

int child_explain(const struct child *child, struct error *err)
{
	const struct process_status *status = &child->status;

	if (child->state == CHILD_INTERRUPTED)
		return error_set(err, "interrupted");
	if (child->state == CHILD_TIMED_OUT)
		return error_set(err, "timed out");
	if (child->state == CHILD_OVERFLOWED)
		return error_set(err, "printed more than %zu MiB", child->limit >> 20);
	if (status->reason[0])
		return error_set(err, "%s", status->reason);
	if (status->exited)
		return error_set(err, "exit status %d", status->code);
	return error_set(err, "killed by signal %d", status->signal);
}

const char *child_quote(struct buf *stream)
{
	while (stream->length && strchr(" \r\n", stream->data[stream->length - 1]))
		stream->data[--stream->length] = '\0';
	buf_consume(stream, strspn(buf_text(stream), "\n")); /* gzip begins with an empty line */
	keep_tail(stream, QUOTED_BYTES);
	for (size_t i = 0; i < stream->length; i++)
		if ((unsigned char)stream->data[i] < ' ')
			stream->data[i] = stream->data[i] == '\n' ? ';' : ' ';
	return buf_text(stream);
}

void child_release(struct child *child)
{
	process_release(&child->process);
	buf_release(&child->input);
	buf_release(&child->output);
	buf_release(&child->errors);
	*child = (struct child){ 0 };
}

/* Abandons a process that survives SIGKILL, for which process_release would wait for ever. */
static void kill_or_abandon(struct process *process)
{
	struct process_status ignored;

	process_kill(process, SIGKILL);
	if (process_wait(process, clock_now() + KILL_S, &ignored))
		return;
	file_close(&process->in);
	file_close(&process->out);
	file_close(&process->err);
	process->ops = NULL;
}

int child_run(char *const argv[], double timeout_s, struct buf *output, struct error *err)
{
	struct child child = { .stop = stop_flag(), .ends_input = true };
	int status = 0;

	if (process_start(&child.process, argv, NULL, err) < 0)
		return -1;
	if (!child_wait(&child, clock_now() + timeout_s)) {
		status = child_explain(&child, err);
		kill_or_abandon(&child.process);
	} else if (!child.status.exited || child.status.code != 0) {
		status = child_quote(&child.errors)[0] ? error_set(err, "%s", child.errors.data)
						       : child_explain(&child, err);
	}
	buf_add(output, child.output.data, child.output.length);
	child_release(&child);
	return status;
}
