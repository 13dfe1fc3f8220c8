/* Capabilities of a terminal, its protection from control characters in untrusted text, and the
 * queues that keep a blocked terminal or pipe from stopping the program. */
#define _GNU_SOURCE
#include "lib/system/terminal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/utf8.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/stop.h"
#include "lib/system/thread.h"

#define WAIT_S	1.0 /* a reader that makes no room within this time counts as blocked */
#define RETRY_S 0.1

enum { RING_BYTES = 4 << 20, WRITE_BYTES = 4096 };

/* Length of a queue beyond which lines of each kind are dropped. */
static const size_t most_bytes[] = {
	[TERMINAL_PROGRESS] = 4096, [TERMINAL_OUTPUT] = 1 << 20, [TERMINAL_MESSAGE] = 2 << 20
};

/* Output that a thread writes to `fd`. */
struct queue {
	int fd;
	bool is_file;
	char *ring;
	size_t head, tail; /* bytes written and bytes added */
	size_t dropped;	   /* lines, since the last note */
	bool failed, has_stdout;
};

static struct queue *queues[STDERR_FILENO + 1]; /* by descriptor; NULL: writes are direct */
static void (*sink)(const void *bytes, size_t length);

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* guards the queues, and `ending` */
static pthread_cond_t changed;
static bool ending;

const char *const terminal_color_names[] = { "auto", "always", "never", NULL };

bool terminal_rewrites(int fd)
{
	const char *term = getenv("TERM");

	return term && term[0] && strcmp(term, "dumb") != 0 && isatty(fd);
}

size_t terminal_width(int fd)
{
	struct winsize size = { 0 };

	if (ioctl(fd, TIOCGWINSZ, &size) < 0 || size.ws_col == 0)
		return 80;
	return size.ws_col;
}

struct style terminal_style(int fd, enum terminal_color color)
{
	const char *no_color = getenv("NO_COLOR");
	bool is_plain = (no_color && no_color[0]) || !terminal_rewrites(fd);

	if (color == COLOR_NEVER || (color == COLOR_AUTO && is_plain))
		return (struct style){ "", "", "", "" };
	return (struct style){
		.bold = "\033[1m", .red = "\033[31m", .green = "\033[32m", .yellow = "\033[33m"
	};
}

/* Thread function. A full disk is treated like a blocked terminal. */
static _Noreturn void *queue_main(void *arg)
{
	struct queue *queue = arg;

	pthread_mutex_lock(&lock);
	for (;;) {
		size_t at = queue->head % RING_BYTES, length;
		ssize_t wrote;
		int reason;

		while (queue->head == queue->tail)
			pthread_cond_wait(&changed, &lock);
		length = numbers_min(queue->tail - queue->head, RING_BYTES - at);
		pthread_mutex_unlock(&lock);
		wrote = write(queue->fd, queue->ring + at, numbers_min(length, WRITE_BYTES));
		reason = wrote < 0 ? errno : 0;
		pthread_mutex_lock(&lock);
		if (reason == EAGAIN || (!ending && (reason == ENOSPC || reason == EDQUOT))) {
			thread_wait(&changed, &lock, clock_now() + RETRY_S);
			continue;
		}
		queue->failed |= wrote < 0;
		queue->head += wrote < 0 ? length : (size_t)wrote;
		pthread_cond_broadcast(&changed);
	}
}

/* Blocks only if the ring is full. Files are written at once, so that a crash loses nothing. */
static void queue_add(struct queue *queue, const char *bytes, size_t length)
{
	ssize_t wrote =
		queue->is_file && queue->head == queue->tail ? write(queue->fd, bytes, length) : 0;

	for (size_t done = wrote > 0 ? (size_t)wrote : 0, part; done < length; done += part) {
		while (queue->tail - queue->head == RING_BYTES)
			pthread_cond_wait(&changed, &lock);
		part = numbers_min(length - done, RING_BYTES - queue->tail % RING_BYTES);
		part = numbers_min(part, RING_BYTES - (queue->tail - queue->head));
		memcpy(queue->ring + queue->tail % RING_BYTES, bytes + done, part);
		queue->tail += part;
		pthread_cond_broadcast(&changed);
	}
}

static int emit(int fd, const char *bytes, size_t length)
{
	if (sink) {
		sink(bytes, length);
		return 0;
	}
	if (!queues[fd])
		return file_write_all(fd, bytes, length);
	pthread_mutex_lock(&lock);
	queues[fd]->has_stdout |= fd == STDOUT_FILENO;
	queue_add(queues[fd], bytes, length);
	pthread_mutex_unlock(&lock);
	return 0;
}

/* A masking stream. The lock of its FILE guards it. It never allocates, as it also reports that
 * memory has run out. */
struct filter {
	int fd;
	char text[8192];
	size_t length; /* between writes: the bytes of an incomplete character */
};

/* True if the next write may complete a character, or the pair CR LF. */
static bool is_incomplete(const char *text, size_t length)
{
	unsigned char first = (unsigned char)text[0];

	for (size_t i = 1; i < length; i++)
		if ((text[i] & 0xc0) != 0x80)
			return false;
	if (first == '\r')
		return length == 1;
	return first >= 0xc2 && length < (first < 0xe0 ? 2U : first < 0xf0 ? 3U : 4U);
}

/* Masks and writes the buffered text, except an incomplete character at its end. */
static int filter_flush(struct filter *filter)
{
	char *text = filter->text;
	size_t at = 0, length = filter->length;
	int status;

	while ((at += utf8_printable(text + at, length - at)) < length &&
	       !is_incomplete(text + at, length - at)) {
		bool line_end = text[at] == '\n' || (text[at] == '\r' && text[at + 1] == '\n');

		if (!line_end && text[at] != '\t')
			text[at] = '?';
		at++;
	}
	status = emit(filter->fd, text, at);
	filter->length -= at;
	memmove(text, text + at, filter->length);
	return status;
}

static ssize_t filter_write(void *cookie, const char *bytes, size_t length)
{
	struct filter *filter = cookie;

	for (size_t done = 0, part; done < length; done += part) {
		part = sizeof(filter->text) - filter->length;
		part = part < length - done ? part : length - done;
		memcpy(filter->text + filter->length, bytes + done, part);
		filter->length += part;
		if (filter_flush(filter) < 0)
			return 0;
	}
	return (ssize_t)length;
}

static void filter_install(FILE **stream, struct filter *filter, int buffering)
{
	FILE *masking = fopencookie(filter, "w", (cookie_io_functions_t){ .write = filter_write });

	if (!masking)
		return;
	setvbuf(masking, NULL, buffering, BUFSIZ);
	*stream = masking;
}

void terminal_protect(void)
{
	static struct filter output = { .fd = STDOUT_FILENO }, errors = { .fd = STDERR_FILENO };

	if (isatty(STDOUT_FILENO))
		filter_install(&stdout, &output, _IOLBF);
	filter_install(&stderr, &errors, _IONBF);
}

void terminal_write_trusted(int fd, const char *text)
{
	FILE *stream = fd == STDOUT_FILENO ? stdout : stderr;

	if (fileno(stream) == fd) { /* not a masking stream */
		fputs(text, stream);
		return;
	}
	fflush(stream);
	emit(fd, text, strlen(text));
}

void terminal_print_styled(const char *style, const char *text)
{
	terminal_write_trusted(STDOUT_FILENO, style);
	fputs(text, stdout);
	terminal_write_trusted(STDOUT_FILENO, style[0] ? "\033[0m" : "");
}

static ssize_t write_unmasked(void *cookie, const char *bytes, size_t length)
{
	(void)cookie;
	return emit(STDOUT_FILENO, bytes, length) < 0 ? 0 : (ssize_t)length;
}

static struct queue *queue_start(struct queue *queue, int fd, const struct stat *about)
{
	*queue = (struct queue){ fd, S_ISREG(about->st_mode), .ring = xmalloc(RING_BYTES) };
	return thread_start_detached(queue_main, queue, IGNORE_ERROR) < 0 ? NULL : queue;
}

void terminal_unblock(void)
{
	static struct queue output, errors;
	struct stat out = { 0 }, err = { 0 };
	FILE *stream = NULL;

	if (errors.ring)
		return;
	fflush(stdout);
	if (fileno(stdout) == STDOUT_FILENO)
		stream = fopencookie(NULL, "w", (cookie_io_functions_t){ .write = write_unmasked });
	if (stream)
		stdout = stream;
	fstat(STDOUT_FILENO, &out);
	fstat(STDERR_FILENO, &err);
	clock_cond_init(&changed);
	queues[STDERR_FILENO] = queue_start(&errors, STDERR_FILENO, &err);
	/* A shared queue keeps the order of both streams. */
	queues[STDOUT_FILENO] = out.st_dev == err.st_dev && out.st_ino == err.st_ino
					? queues[STDERR_FILENO]
					: queue_start(&output, STDOUT_FILENO, &out);
	atexit(terminal_flush);
}

static void note_dropped(size_t lines)
{
	if (lines)
		fprintf(stderr,
			"dstrain: warning: dropped %zu line%s, because the terminal or pipe was "
			"blocked or too slow; `dstrain logs` has the whole output\n",
			lines, lines == 1 ? "" : "s");
}

bool terminal_admits(int fd, enum terminal_kind kind, const char *lines)
{
	struct queue *queue = queues[fd];
	double deadline = clock_now() + WAIT_S;
	size_t dropped = 0, most = most_bytes[kind];
	bool admits;

	if (!queue || sink)
		return true;
	pthread_mutex_lock(&lock);
	if (queue->dropped && queue->tail - queue->head <= most_bytes[TERMINAL_OUTPUT] / 2) {
		dropped = queue->dropped;
		queue->dropped = 0;
	}
	if (kind == TERMINAL_OUTPUT && queue->dropped)
		most = 0;
	while (!(admits = queue->tail - queue->head < most) && kind == TERMINAL_OUTPUT && most &&
	       thread_wait(&changed, &lock, deadline))
		;
	if (!admits && fd == STDOUT_FILENO && kind == TERMINAL_OUTPUT && !isatty(fd))
		queue->failed = queue->has_stdout = true;
	for (; !admits && kind != TERMINAL_PROGRESS && *lines; lines++)
		queue->dropped += *lines == '\n' || !lines[1];
	pthread_mutex_unlock(&lock);
	note_dropped(dropped);
	return admits;
}

/* Returns false if output is still queued at the deadline. */
static bool await_empty(double deadline)
{
	bool empty = true;

	pthread_mutex_lock(&lock);
	for (int fd = STDOUT_FILENO; fd <= STDERR_FILENO && !sink; fd++)
		while (empty && queues[fd] && queues[fd]->head != queues[fd]->tail)
			empty = thread_wait(&changed, &lock, deadline);
	pthread_mutex_unlock(&lock);
	return empty;
}

void terminal_flush(void)
{
	await_empty(clock_now() + WAIT_S);
}

void terminal_redirect(void (*to)(const void *bytes, size_t length))
{
	terminal_flush();
	sink = to;
}

int terminal_end(void)
{
	struct queue *output = queues[STDOUT_FILENO], *errors = queues[STDERR_FILENO];
	bool failed = fflush(stdout) != 0 || ferror(stdout);

	if (!output || !errors)
		return failed ? -1 : 0;
	note_dropped(output->dropped + (errors == output ? 0 : errors->dropped));
	pthread_mutex_lock(&lock);
	output->dropped = errors->dropped = 0;
	ending = true;
	pthread_mutex_unlock(&lock);
	while (stop_take()) /* only a further signal ends the wait */
		;
	while (!await_empty(clock_now() + RETRY_S))
		if (stop_take())
			return output->has_stdout ? -1 : 0;
	return failed || (output->failed && output->has_stdout) ? -1 : 0;
}
