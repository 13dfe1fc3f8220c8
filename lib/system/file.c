/* Reads and writes whole files; creates directories. */
#include "lib/system/file.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <pwd.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"

enum { READ_BYTES = 1 << 16, SMALL_BYTES = 1 << 20 };

static atomic_int user_umask = -1;

void file_keep_user_umask(unsigned mask)
{
	user_umask = (int)(mask & 0777);
}

int file_user_umask(void)
{
	return user_umask;
}

unsigned file_user_mode(unsigned mode)
{
	return mode & 0777 & ~(user_umask < 0 ? 077U : (unsigned)user_umask);
}

long file_read_more(struct buf *out, int fd, size_t most)
{
	char *end = buf_reserve(out, most);
	ssize_t got;

	do
		got = read(fd, end, most);
	while (got < 0 && errno == EINTR);
	if (got > 0)
		out->length += (size_t)got;
	out->data[out->length] = '\0';
	return got;
}

int file_read(struct buf *out, const char *path, size_t limit, struct error *err)
{
	SCOPED(file_close) int fd = open(path, O_RDONLY | O_CLOEXEC);
	size_t start = out->length;
	ssize_t got;

	if (fd < 0)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	while ((got = file_read_more(out, fd, READ_BYTES)) > 0)
		if (out->length - start > limit)
			return error_file(err, path, "is larger than %zu bytes", limit);
	return got < 0 ? error_set(err, "cannot read '%s': %s", path, strerror(errno)) : 0;
}

int file_write_all(int fd, const void *bytes, size_t length)
{
	const char *next = bytes;

	while (length > 0) {
		ssize_t wrote = write(fd, next, length);

		if (wrote < 0 && errno == EINTR)
			continue;
		if (wrote < 0)
			return -1;
		next += wrote;
		length -= (size_t)wrote;
	}
	return 0;
}

struct json *file_read_json(const char *path, size_t limit)
{
	SCOPED_BUF struct buf text = { 0 };

	if (file_read(&text, path, limit, IGNORE_ERROR) < 0)
		return NULL;
	return json_parse(buf_text(&text), text.length, IGNORE_ERROR);
}

uint64_t file_number(const char *path, const char *key)
{
	unsigned long long value = UINT64_MAX;
	SCOPED_BUF struct buf text = { 0 };
	const char *at;

	if (file_exists(path) && file_read(&text, path, SMALL_BYTES, IGNORE_ERROR) == 0) {
		at = strstr(buf_text(&text), key);
		if (at)
			sscanf(at + strlen(key), "%llu", &value);
	}
	return value;
}

void file_close(int *fd)
{
	if (*fd >= 0)
		close(*fd);
	*fd = -1;
}

int file_sync(const char *path, struct error *err)
{
	SCOPED(file_close) int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0 || fsync(fd) < 0)
		return error_set(err, "cannot sync '%s': %s", path, strerror(errno));
	return 0;
}

static int replace(const char *path, int (*fill)(const void *arg, int fd), const void *arg,
		   mode_t mode, bool sync, struct error *err)
{
	SCOPED_FREE char *temporary = xasprintf("%s" FILE_TEMPORARY, path);
	SCOPED_FREE char *parent = path_parent(path);
	int fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode);
	int status = 0;

	if (fd < 0 || fill(arg, fd) < 0 || (sync && fsync(fd) < 0))
		status = error_set(err, "cannot write '%s': %s", path, strerror(errno));
	if (fd >= 0)
		close(fd);
	if (status == 0 && rename(temporary, path) < 0)
		status = error_set(err, "cannot rename to '%s': %s", path, strerror(errno));
	if (status < 0)
		unlink(temporary);
	else if (sync)
		status = file_sync(parent, err);
	return status;
}

struct contents {
	const void *bytes;
	size_t length;
};

static int write_contents(const void *arg, int fd)
{
	const struct contents *contents = arg;

	return file_write_all(fd, contents->bytes, contents->length);
}

int file_save_stream(const char *path, int (*fill)(const void *arg, int fd), const void *arg,
		     struct error *err)
{
	return replace(path, fill, arg, 0666, true, err);
}

int file_write(const char *path, const void *bytes, size_t length, struct error *err)
{
	return replace(path, write_contents, &(struct contents){ bytes, length }, 0600, true, err);
}

int file_save(const char *path, const void *bytes, size_t length, struct error *err)
{
	return replace(path, write_contents, &(struct contents){ bytes, length }, 0666, true, err);
}

int file_write_unsynced(const char *path, const void *bytes, size_t length, struct error *err)
{
	return replace(path, write_contents, &(struct contents){ bytes, length }, 0600, false, err);
}

int file_size(uint64_t *out, const char *path, struct error *err)
{
	struct stat about;

	if (stat(path, &about) < 0)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	if (S_ISDIR(about.st_mode))
		return error_file(err, path, "is a directory; name a file inside it");
	if (!S_ISREG(about.st_mode))
		return error_file(err, path, "is not a regular file");
	*out = (uint64_t)about.st_size;
	return 0;
}

int file_copy(int to, int from)
{
	ssize_t copied = ioctl(to, FICLONE, from) != 0;

	while (copied > 0)
		copied = sendfile(to, from, NULL, 1 << 30);
	return (int)copied;
}

int file_rename(const char *from, const char *to, struct error *err)
{
	if (rename(from, to) < 0)
		return error_set(err, "cannot rename '%s' to '%s': %s", from, to, strerror(errno));
	return 0;
}

bool file_exists(const char *path)
{
	return access(path, F_OK) == 0;
}

int dir_make(const char *path, struct error *err)
{
	SCOPED_FREE char *copy = xstrdup(path);
	struct stat about;

	for (char *slash = copy + 1;; slash++) {
		char kept = *slash;

		if (kept && kept != '/')
			continue;
		*slash = '\0';
		if (mkdir(copy, 0700) < 0 && errno != EEXIST)
			return error_set(err, "cannot create directory '%s': %s", copy,
					 strerror(errno));
		*slash = kept;
		if (!kept)
			break;
	}
	if (stat(path, &about) < 0 || !S_ISDIR(about.st_mode))
		return error_file(err, path, "is not a directory");
	return 0;
}

char *path_join(const char *dir, const char *name)
{
	return xasprintf("%s/%s", dir, name);
}

char *path_absolute(const char *path)
{
	SCOPED_FREE char *here = path[0] == '/' ? NULL : getcwd(NULL, 0);

	return here ? path_join(here, path) : xstrdup(path);
}

char *path_expand(const char *path)
{
	struct passwd entry, *found = NULL;
	const char *home = getenv("HOME");
	char buffer[4096];

	if (path[0] != '~' || (path[1] && path[1] != '/'))
		return xstrdup(path);
	if (!home || home[0] != '/')
		home = getpwuid_r(geteuid(), &entry, buffer, sizeof(buffer), &found) == 0 && found
			       ? found->pw_dir
			       : "/";
	return xasprintf("%s%s", home, path + 1);
}

char *path_find_program(const char *name, const char *dirs)
{
	while (dirs && *dirs) {
		size_t length = strcspn(dirs, ":");
		char *path = xasprintf("%.*s/%s", (int)length, dirs, name);

		if (length > 0 && file_exists(path) && access(path, X_OK) == 0)
			return path;
		free(path);
		dirs += length + (dirs[length] == ':');
	}
	return NULL;
}
