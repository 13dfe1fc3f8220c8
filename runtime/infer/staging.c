/* An exported folder is written under a temporary name, and renamed when it is complete. */
#define _GNU_SOURCE /* flock */
#include "runtime/infer/staging.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/digest_cache.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "lib/system/log.h"
#include "lib/system/owned.h"

#define KIND "export"

enum { LONGEST_MARK = 1 << 16 };

/* Appends the file's line in the format of sha256sum, or nothing if the file does not exist. */
static int add_digest(struct buf *out, const char *folder, const char *name, struct error *err)
{
	SCOPED_FREE char *path = path_join(folder, name);
	char digest[DIGEST_HEX];
	struct file_stamp stamp;

	if (!file_exists(path))
		return 0;
	if (digest_cached(digest, &stamp, path, err) < 0)
		return -1;
	buf_addf(out, "%s  %s\n", digest, name);
	return 0;
}

/* The mark lists the files, so that a later export can tell whether the user has changed them. */
static int write_digests(const struct staging *staging, struct error *err)
{
	SCOPED_FREE char *mark = path_join(staging->path, OWNED_MARK KIND);
	SCOPED_BUF struct buf lines = { 0 };

	for (const char *const *name = staging->names; *name; name++)
		if (add_digest(&lines, staging->path, *name, err) < 0)
			return -1;
	return file_save(mark, lines.data, lines.length, err);
}

static int check_digests(const struct staging *staging, struct error *err)
{
	SCOPED_FREE char *mark = path_join(staging->target, OWNED_MARK KIND);
	SCOPED_BUF struct buf written = { 0 };

	if (file_read(&written, mark, LONGEST_MARK, err) < 0)
		return -1;
	for (const char *const *name = staging->names; *name; name++) {
		SCOPED_BUF struct buf line = { 0 };

		if (add_digest(&line, staging->target, *name, err) < 0)
			return -1;
		if (!strstr(buf_text(&written), buf_text(&line)))
			return error_set(err,
					 "'%s/%s' was changed or added after the earlier export; "
					 "move it, or pass a new folder to -o",
					 staging->target, *name);
	}
	return 0;
}

static int check_target(const struct staging *staging, struct error *err)
{
	static const char *const none[] = { NULL };
	const char *target = staging->target;
	struct stat about;

	if (lstat(target, &about) < 0)
		return 0;
	if (folder_is_current(target))
		return error_set(err, "'%s' is the working directory; pass a new folder to -o",
				 target);
	if (!owned_is_marked(target, KIND) && owned_has_others(target, none))
		return error_set(
			err, "'%s' exists and is not an earlier export; pass a new folder to -o",
			target);
	if (owned_has_others(target, staging->names))
		return error_set(err,
				 "'%s' contains files that dstrain did not write; move them, or "
				 "pass a new folder to -o",
				 target);
	return owned_is_marked(target, KIND) ? check_digests(staging, err) : 0;
}

/* Returns the locked descriptor of a new folder, or of one that a killed export left behind. */
static int open_temporary(const struct staging *staging, const char *path, struct error *err)
{
	int fd;

	if (mkdir(path, 0777) < 0 && errno != EEXIST)
		return error_set(err, "cannot create '%s': %s", staging->target, strerror(errno));
	if (owned_create(path, KIND, err) < 0)
		return -1;
	fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	if (flock(fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK) {
		close(fd);
		return error_set(err, "another export to '%s' is in progress", staging->target);
	}
	for (const char *const *name = staging->names; *name; name++)
		unlinkat(fd, *name, 0);
	return fd;
}

int staging_begin(struct staging *staging, const char *target, const char *const *names,
		  struct error *err)
{
	size_t length = strlen(target);
	SCOPED_FREE char *path = NULL;

	while (length > 1 && target[length - 1] == '/')
		length--;
	*staging = (struct staging){ .target = xstrndup(target, length), .names = names };
	if (check_target(staging, err) < 0)
		return -1;
	path = xasprintf("%s" FILE_TEMPORARY, staging->target);
	staging->fd = open_temporary(staging, path, err);
	if (staging->fd < 0)
		return -1;
	staging->path = TAKE(path);
	return 0;
}

static void discard(const struct staging *staging, const char *path)
{
	struct error why;

	if (owned_remove(path, KIND, staging->names, &why) != 0)
		log_warn("%s", why.text);
}

/* The earlier export stays complete until the new one has its name. */
static int replace_earlier(const struct staging *staging, struct error *err)
{
	SCOPED_FREE char *old = xasprintf("%s.old" FILE_TEMPORARY, staging->target);

	log_info("replacing the earlier export in '%s'", staging->target);
	discard(staging, old);
	if (file_rename(staging->target, old, err) < 0)
		return -1;
	if (file_rename(staging->path, staging->target, err) < 0) {
		file_rename(old, staging->target, IGNORE_ERROR);
		return -1;
	}
	discard(staging, old);
	return 0;
}

int staging_commit(struct staging *staging, struct error *err)
{
	if (write_digests(staging, err) < 0 || file_sync(staging->path, err) < 0 ||
	    check_target(staging, err) < 0)
		return -1;
	if ((owned_is_marked(staging->target, KIND)
		     ? replace_earlier(staging, err)
		     : file_rename(staging->path, staging->target, err)) < 0)
		return -1;
	close(staging->fd);
	free(staging->path);
	staging->path = NULL;
	return 0;
}

void staging_release(struct staging *staging)
{
	if (staging->path) {
		discard(staging, staging->path);
		close(staging->fd);
	}
	free(staging->path);
	free(staging->target);
	*staging = (struct staging){ 0 };
}
