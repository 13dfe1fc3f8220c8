/* The journal of a user's queue on this machine. */
#define _GNU_SOURCE /* flock, memmem, memrchr */
#include "lib/queue/journal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/cache.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"

int journal_open(struct journal *out, struct error *err)
{
	*out = (struct journal){ .dir = cache_state_path("queue"), .lock = -1 };
	if (!out->dir)
		return error_set(err,
				 "cannot locate the queue directory; set XDG_STATE_HOME or HOME");
	if (dir_make(out->dir, err) == 0)
		return 0;
	journal_release(out);
	return -1;
}

int journal_lock(struct journal *journal, struct error *err)
{
	SCOPED_FREE char *path = path_join(journal->dir, "lock");
	int status = 0;

	journal->lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	while (journal->lock >= 0 && (status = flock(journal->lock, LOCK_EX)) < 0 && errno == EINTR)
		;
	if (journal->lock < 0 || status < 0)
		status = error_set(err, "cannot lock '%s': %s%s", path, strerror(errno),
				   status < 0 ? "; the queue needs flock, so set XDG_STATE_HOME to "
						"a directory on a local file system"
					      : "");
	if (status < 0)
		file_close(&journal->lock);
	return status;
}

void journal_unlock(struct journal *journal)
{
	file_close(&journal->lock);
}

struct json *journal_event(const char *event, unsigned job)
{
	struct json *json = json_object_new();

	json_add_real(json, "at", clock_wall());
	json_add_text(json, "event", event);
	json_add_count(json, "job", job);
	return json;
}

/* Starts a new line after a truncated line. */
static void end_cut_line(int fd, struct buf *line)
{
	off_t length = lseek(fd, 0, SEEK_END);
	char last = '\n';

	if (length > 0 && pread(fd, &last, 1, length - 1) == 1 && last != '\n')
		buf_add(line, "\n", 1);
}

static int append(const struct journal *journal, const struct json *event, struct error *err)
{
	SCOPED_FREE char *path = path_join(journal->dir, JOURNAL_FILE);
	bool is_new = !file_exists(path);
	SCOPED(file_close) int fd = open(path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
	SCOPED_BUF struct buf line = { 0 };

	if (fd >= 0)
		end_cut_line(fd, &line);
	json_print(event, 0, &line);
	buf_add(&line, "\n", 1);
	if (fd < 0 || file_write_all(fd, line.data, line.length) < 0 || fdatasync(fd) < 0)
		return error_set(err, "cannot write '%s': %s", path, strerror(errno));
	return is_new ? file_sync(journal->dir, err) : 0;
}

int journal_add(struct journal *journal, const struct json *event, struct error *err)
{
	bool locks = journal->lock < 0;
	int status = locks ? journal_lock(journal, err) : 0;

	if (status == 0)
		status = append(journal, event, err);
	if (locks)
		journal_unlock(journal);
	return status;
}

/* Returns NULL if the line is not an event, or does not contain `filter`. Caller frees. */
static struct json *parse_line(const char *line, size_t length, const char *filter)
{
	SCOPED_JSON struct json *event = NULL;

	if (memmem(line, length, filter, strlen(filter)))
		event = json_parse(line, length, IGNORE_ERROR);
	return json_get_text(event, "event") ? TAKE(event) : NULL;
}

/* Returns the length of the line at an offset, with its newline; 0 if it has none. */
static size_t line_length(const struct buf *text, size_t at)
{
	const char *end =
		at < text->length ? memchr(text->data + at, '\n', text->length - at) : NULL;

	return end ? (size_t)(end - text->data) + 1 - at : 0;
}

int journal_read(struct journal *journal, void (*take)(void *arg, struct json *event),
		 void (*reset)(void *arg), void *arg, struct error *err)
{
	SCOPED_FREE char *path = path_join(journal->dir, JOURNAL_FILE);
	SCOPED_FREE char *filter =
		journal->only ? xasprintf("\"job\":%u", journal->only) : xstrdup("");
	SCOPED(file_close) int fd = open(path, O_RDONLY | O_CLOEXEC);
	SCOPED_BUF struct buf text = { 0 };
	struct stat file;
	bool replaced;

	if (fd < 0 || fstat(fd, &file) < 0)
		return errno == ENOENT
			       ? 0
			       : error_set(err, "cannot read '%s': %s", path, strerror(errno));
	replaced = file.st_ino != journal->inode || (size_t)file.st_size < journal->read;
	if (replaced) {
		reset(arg);
		journal->inode = file.st_ino;
		journal->read = 0;
	}
	if (lseek(fd, (off_t)journal->read, SEEK_SET) >= 0)
		file_read_more(&text, fd, (size_t)file.st_size - journal->read);
	for (size_t at = 0, length; (length = line_length(&text, at)); at += length) {
		struct json *event = parse_line(text.data + at, length, filter);

		if (event)
			take(arg, event);
		journal->read += length;
	}
	return replaced;
}

int journal_last_job(const struct journal *journal, unsigned *id, struct error *err)
{
	SCOPED_FREE char *path = path_join(journal->dir, JOURNAL_FILE);
	SCOPED_BUF struct buf text = { 0 };
	int status = file_exists(path) ? file_read(&text, path, SIZE_MAX / 2, err) : 0;

	*id = 0;
	/* A last line that lacks only its newline counts, because the next write completes it. */
	for (size_t end = text.length; status == 0 && end > 0 && !*id;) {
		const char *newline = memrchr(text.data, '\n', end);
		size_t start = newline ? (size_t)(newline - text.data) + 1 : 0;
		SCOPED_JSON struct json *event =
			parse_line(text.data + start, end - start, "\"add\"");

		if (json_has_text(event, "event", "add"))
			*id = (unsigned)json_get_count(event, "job", 0);
		end = start ? start - 1 : 0;
	}
	return status;
}

int journal_compact(struct journal *journal, int (*keeps)(void *arg, const struct json *event),
		    void *arg, struct error *err)
{
	SCOPED_FREE char *path = path_join(journal->dir, JOURNAL_FILE);
	SCOPED_BUF struct buf text = { 0 }, kept = { 0 };

	if (file_read(&text, path, SIZE_MAX / 2, err) < 0)
		return -1;
	for (size_t at = 0, length; (length = line_length(&text, at)); at += length) {
		SCOPED_JSON struct json *event = parse_line(text.data + at, length, "");

		if (event && keeps(arg, event))
			buf_add(&kept, text.data + at, length);
	}
	return file_write(path, kept.data, kept.length, err);
}

void journal_release(struct journal *journal)
{
	if (journal->dir)
		journal_unlock(journal);
	free(journal->dir);
	*journal = (struct journal){ .lock = -1 };
}
