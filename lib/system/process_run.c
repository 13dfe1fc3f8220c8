/* Runs a local program to completion and captures its output. */
#include "lib/system/process_run.h"

#include <errno.h>
#include <math.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/process.h"
#include "lib/system/stop.h"

#define KILL_S 5.0 /* for a killed process to end; one that is stuck in a driver may never */
#define POLL_S 0.2 /* interval of checks for a stop signal */

void process_read(int *fd, struct buf *into, size_t most)
{
	ssize_t got = read(*fd, buf_reserve(into, most), most);

	if (got > 0)
		into->length += (size_t)got;
	else if (got == 0 || (errno != EAGAIN && errno != EINTR))
		file_close(fd);
	buf_add(into, "", 0);
}

/* Returns once both streams have ended. */
static int read_streams(struct process *process, double deadline, struct buf *output,
			struct buf *errors, struct error *err)
{
	while (process->out >= 0 || process->err >= 0) {
		struct pollfd ready[] = { { .fd = process->out, .events = POLLIN },
					  { .fd = process->err, .events = POLLIN } };

		if (stop_signal())
			return error_set(err, "interrupted");
		if (clock_now() >= deadline)
			return error_set(err, "timed out");
		if (poll(ready, ARRAY_SIZE(ready),
			 clock_poll_ms(fmin(deadline, clock_now() + POLL_S))) <= 0)
			continue;
		if (ready[0].revents)
			process_read(&process->out, output, PROCESS_READ_BYTES);
		if (ready[1].revents)
			process_read(&process->err, errors, PROCESS_READ_BYTES);
	}
	return 0;
}

/* Reports the end of the program's stderr on one line, or else its exit status. */
static int explain_failure(struct buf *errors, const struct process_status *status,
			   struct error *err)
{
	const size_t most = sizeof(err->text) / 2;

	while (errors->length && strchr(" \r\n", errors->data[errors->length - 1]))
		errors->data[--errors->length] = '\0';
	for (size_t i = 0; i < errors->length; i++)
		if ((unsigned char)errors->data[i] < ' ')
			errors->data[i] = errors->data[i] == '\n' ? ';' : ' ';
	if (errors->length)
		return error_set(err, "%s",
				 errors->data +
					 (errors->length > most ? errors->length - most : 0));
	if (status->exited)
		return error_set(err, "exit status %d", status->code);
	return error_set(err, "killed by signal %d", status->signal);
}

int process_run(char *const argv[], double timeout_s, struct buf *output, struct error *err)
{
	double deadline = clock_now() + timeout_s;
	struct process_status status = { 0 };
	struct process process = { 0 };
	struct buf errors = { 0 };
	int outcome;

	if (process_start(&process, argv, NULL, err) < 0)
		return -1;
	file_close(&process.in);
	outcome = read_streams(&process, deadline, output, &errors, err);
	if (outcome == 0 && !process_wait(&process, deadline, &status))
		outcome = error_set(err, "timed out");
	if (outcome < 0)
		process_kill(&process, SIGKILL);
	if (!process_wait(&process, clock_now() + KILL_S, &status)) {
		file_close(&process.out);
		file_close(&process.err);
		process.ops = NULL; /* process_release would wait for ever */
	}
	if (outcome == 0 && (!status.exited || status.code != 0))
		outcome = explain_failure(&errors, &status, err);
	process_release(&process);
	buf_release(&errors);
	return outcome;
}
