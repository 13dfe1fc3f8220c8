/* Writes that are retried until the disk takes them. */
#define _GNU_SOURCE /* PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP */
#include "lib/system/backlog.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

#define RETRY_S 1.0

enum { RETRY_BYTES = 8 << 20 }; /* per file and retry, as the caller has workers to serve */

/* Size of the whole backlog beyond which data of each kind is dropped. */
static const size_t most_bytes[] = {
	[BACKLOG_LOG] = 32 << 20, [BACKLOG_STEP] = 128 << 20, [BACKLOG_RECORD] = 160 << 20
};

struct file {
	char *path;
	int fd;
	uint64_t size; /* after the last append */
	struct buf unwritten;
	bool replaces; /* `unwritten` is the whole file */
	bool dropped;  /* its warning has been queued */
};

static _Atomic uint64_t limit;
static atomic_bool begun;

/* Guards the variables below. Recursive, as a detached run appends "out of memory" to its log. */
static pthread_mutex_t lock = PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP;
static struct file *files;
static size_t count;
static struct buf warnings;  /* not logged yet, one per line */
static struct error failure; /* the latest */
static bool failing;	     /* it has been logged */
static double retried;

static struct file *find(const char *path)
{
	for (size_t i = 0; i < count; i++)
		if (strcmp(files[i].path, path) == 0)
			return &files[i];
	files = xgrow(files, count, sizeof(*files));
	files[count] = (struct file){ .path = xstrdup(path), .fd = -1 };
	return &files[count++];
}

static size_t total_bytes(void)
{
	size_t bytes = 0;

	for (size_t i = 0; i < count; i++)
		bytes += files[i].unwritten.length;
	return bytes;
}

/* A partial write is undone, so that the file never ends within a row. Stops at the end of
 * the first line beyond `enough` bytes, and then returns 1. */
static int append(struct file *file, size_t enough, struct error *err)
{
	const char *data = file->unwritten.data;
	size_t length = file->unwritten.length;
	const char *end = length > enough ? memchr(data + enough, '\n', length - enough) : NULL;
	off_t size;

	if (end)
		length = (size_t)(end + 1 - data);
	if (file->fd < 0)
		file->fd = open(file->path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
	size = file->fd < 0 ? -1 : lseek(file->fd, 0, SEEK_END);
	if (file->fd >= 0 && file_write_all(file->fd, data, length) == 0) {
		file->size = (uint64_t)(size < 0 ? 0 : size) + length;
		if (end)
			buf_consume(&file->unwritten, length);
		return end != NULL;
	}
	error_set(err, "cannot write '%s': %s", file->path, strerror(errno));
	if (size >= 0 && ftruncate(file->fd, size) < 0)
		buf_consume(&file->unwritten, (size_t)(lseek(file->fd, 0, SEEK_END) - size));
	return -1;
}

static void flush(struct file *file, size_t enough)
{
	struct buf *bytes = &file->unwritten;

	if (bytes->length &&
	    (file->replaces ? file_write(file->path, bytes->data, bytes->length, &failure)
			    : append(file, enough, &failure)) == 0)
		buf_release(bytes);
}

void backlog_limit(uint64_t bytes)
{
	limit = bytes;
}

void backlog_begin(void)
{
	begun = true;
}

int backlog_open(const char *path, struct error *err)
{
	struct file *file;
	int status = 0;

	pthread_mutex_lock(&lock);
	file = find(path);
	if (!file->unwritten.length && append(file, 0, err) < 0 && !begun)
		status = -1;
	pthread_mutex_unlock(&lock);
	return status;
}

void backlog_append(const char *path, enum backlog_kind kind, const void *bytes, size_t length)
{
	struct file *file;
	size_t before;
	bool is_large;

	pthread_mutex_lock(&lock);
	file = find(path);
	before = file->unwritten.length;
	is_large = limit && kind != BACKLOG_RECORD && file->size + before + length > limit;
	if (!is_large && (!before || total_bytes() < most_bytes[kind])) {
		buf_add(&file->unwritten, bytes, length);
	} else if (!file->dropped) {
		buf_addf(&warnings, "'%s' %s; dropping %s\n", path,
			 is_large ? "has reached its size limit" : "still cannot be written",
			 kind == BACKLOG_LOG ? "further output" : "further rows of steps");
		file->dropped = true;
	}
	if (!before)
		flush(file, SIZE_MAX);
	pthread_mutex_unlock(&lock);
}

void backlog_close(const char *path, struct buf *unwritten)
{
	struct file *file;

	pthread_mutex_lock(&lock);
	file = find(path);
	if (unwritten) {
		*unwritten = file->unwritten;
		file->unwritten = (struct buf){ 0 };
	}
	flush(file, SIZE_MAX);
	file_close(&file->fd);
	pthread_mutex_unlock(&lock);
}

void backlog_cancel(const char *path)
{
	SCOPED_BUF struct buf discarded = { 0 };

	backlog_close(path, &discarded);
}

int backlog_replace(const char *path, const void *bytes, size_t length, struct error *err)
{
	struct file *file;
	int status;

	backlog_cancel(path);
	status = file_write(path, bytes, length, err);
	if (status == 0 || !begun)
		return status;
	pthread_mutex_lock(&lock);
	file = find(path);
	file->replaces = true;
	buf_add(&file->unwritten, bytes, length);
	failure = *err;
	pthread_mutex_unlock(&lock);
	return 0;
}

bool backlog_retry(struct error *why)
{
	SCOPED_FREE char *lines = NULL;
	bool failed, fails;

	pthread_mutex_lock(&lock);
	failed = failing;
	if (clock_now() >= retried + RETRY_S || !failing) {
		for (size_t i = 0; i < count; i++)
			flush(&files[i], RETRY_BYTES);
		retried = clock_now();
	}
	fails = failing = total_bytes() > 0;
	if (fails)
		*why = failure;
	if (warnings.length)
		lines = buf_take(&warnings);
	pthread_mutex_unlock(&lock);
	if (fails && !failed)
		log_warn("%s; keeping the data in memory until it can be written", why->text);
	else if (failed && !fails)
		log_info("the delayed metrics and logs have been written");
	log_warn_lines(lines, LOG_ALWAYS);
	return fails;
}

void backlog_end(void)
{
	SCOPED_BUF struct buf lines = { 0 };

	pthread_mutex_lock(&lock);
	begun = failing = false;
	for (size_t i = 0; i < count; i++) {
		flush(&files[i], SIZE_MAX);
		if (files[i].unwritten.length)
			buf_addf(&warnings, "%s; %zu bytes are lost\n", failure.text,
				 files[i].unwritten.length);
		buf_release(&files[i].unwritten);
	}
	lines = warnings;
	warnings = (struct buf){ 0 };
	pthread_mutex_unlock(&lock);
	log_warn_lines(buf_text(&lines), LOG_ALWAYS);
}
