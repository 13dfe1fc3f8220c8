/* Sends the standard output and standard error of rank 0's program to the orchestrator. */
#define _GNU_SOURCE /* pipe2 */
#include "runtime/worker/capture.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/thread.h"
#include "runtime/checkpoint/outbox.h"

#define WAIT_S 86400.0 /* the program blocks while its output is not read, as on any pipe */

enum { READ_BYTES = 1 << 16, LOOK_MS = 200 };
enum { LAST_READS = 16 }; /* empty a pipe of the largest size, even if a daemon keeps writing */

/* Returns false if there was no output within the timeout. */
static bool forward(struct capture *capture, int timeout_ms)
{
	struct pollfd polls[] = { { .fd = capture->readers[0], .events = POLLIN },
				  { .fd = capture->readers[1], .events = POLLIN } };
	struct buf frames = { 0 };
	char bytes[READ_BYTES];

	if (poll(polls, 2, timeout_ms) <= 0)
		return false;
	for (int i = 0; i < 2; i++) {
		ssize_t got = polls[i].revents ? read(polls[i].fd, bytes, sizeof(bytes)) : -1;

		if (got > 0)
			control_put(&frames, i == 0 ? CONTROL_STDOUT : CONTROL_STDERR, 0, bytes,
				    (size_t)got);
		else if (got == 0)
			file_close(&capture->readers[i]);
	}
	outbox_send(capture->outbox, &frames);
	return true;
}

static void *capture_main(void *arg)
{
	struct capture *capture = arg;

	while (!capture->ending && (capture->readers[0] >= 0 || capture->readers[1] >= 0))
		if (forward(capture, LOOK_MS))
			outbox_wait(capture->outbox, OUTBOX_FILE_BYTES, clock_now() + WAIT_S);
	for (int i = 0; i < LAST_READS && forward(capture, 0); i++)
		;
	return NULL;
}

static void close_both(int fds[2])
{
	file_close(&fds[0]);
	file_close(&fds[1]);
}

int capture_start(struct capture *capture, struct outbox *outbox, struct error *err)
{
	int output[2] = { -1, -1 }, errors[2] = { -1, -1 };

	if (pipe2(output, O_CLOEXEC) < 0 || pipe2(errors, O_CLOEXEC) < 0) {
		error_set(err, "cannot create a pipe: %s", strerror(errno));
	} else {
		*capture = (struct capture){ .outbox = outbox,
					     .readers = { output[0], errors[0] },
					     .writers = { output[1], errors[1] } };
		if (thread_start(&capture->thread, capture_main, capture, err) == 0)
			return 0;
	}
	capture->outbox = NULL;
	close_both(output);
	close_both(errors);
	return -1;
}

void capture_release(struct capture *capture)
{
	if (!capture->outbox)
		return;
	capture->ending = true;
	close_both(capture->writers);
	pthread_join(capture->thread, NULL);
	close_both(capture->readers);
	capture->outbox = NULL;
}
