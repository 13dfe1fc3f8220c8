/* Creates marked directories, and removes directory trees that are proven to be dstrain's. */
#define _GNU_SOURCE /* FNM_EXTMATCH */
#include "lib/system/owned.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/system/file.h"

struct removal {
	const char *root, *mark; /* `mark` may be NULL */
	const char *const *names;
	int status; /* as owned_remove returns it */
	struct error *err;
};

/* A trailing slash would make open(2) follow a symbolic link despite O_NOFOLLOW. */
static DIR *open_directory(int parent, const char *path)
{
	SCOPED_FREE char *name = xstrdup(path);
	size_t length = strlen(name);
	int fd;

	while (length > 1 && name[length - 1] == '/')
		name[--length] = '\0';
	fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	return fd < 0 ? NULL : fdopendir(fd);
}

static const char *next_entry(DIR *dir)
{
	const struct dirent *entry;

	while ((entry = readdir(dir)))
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
			return entry->d_name;
	return NULL;
}

static bool has_mark(DIR *dir, const char *mark)
{
	struct stat about;

	return fstatat(dirfd(dir), mark, &about, AT_SYMLINK_NOFOLLOW) == 0 &&
	       S_ISREG(about.st_mode);
}

static void note_kept(struct removal *removal, const char *name)
{
	if (removal->status != 0)
		return;
	removal->status = 1;
	error_set(removal->err, "not removing '%s': it contains '%s', which dstrain did not create",
		  removal->root, name);
}

static void note_failure(struct removal *removal, const char *name)
{
	if (removal->status >= 0)
		removal->status = error_set(removal->err, "cannot remove '%s/%s': %s",
					    removal->root, name, strerror(errno));
}

static void remove_entries(struct removal *removal, DIR *dir, const char *prefix);

/* rmdir(2) comes first because it fails with EBUSY on any mount point, including a bind mount of
 * the same file system, which st_dev does not reveal. */
static void remove_directory(struct removal *removal, int parent, const char *entry,
			     const char *name)
{
	DIR *dir;

	if (unlinkat(parent, entry, AT_REMOVEDIR) == 0 || errno == ENOENT)
		return;
	if (errno == EBUSY) {
		note_kept(removal, name);
		return;
	}
	dir = errno == ENOTEMPTY || errno == EEXIST ? open_directory(parent, entry) : NULL;
	if (dir) {
		remove_entries(removal, dir, name);
		closedir(dir);
	}
	if (unlinkat(parent, entry, AT_REMOVEDIR) < 0 && errno != ENOENT && removal->status == 0)
		note_failure(removal, name);
}

/* `prefix` is the path of `dir` below the root; NULL for the root. */
static void remove_entries(struct removal *removal, DIR *dir, const char *prefix)
{
	for (const char *entry; (entry = next_entry(dir));) {
		struct stat about;
		SCOPED_FREE char *name = NULL;

		if (!prefix && removal->mark && strcmp(entry, removal->mark) == 0)
			continue;
		name = prefix ? path_join(prefix, entry) : xstrdup(entry);
		if (removal->names && !path_matches(name, removal->names, FNM_EXTMATCH))
			note_kept(removal, name);
		else if (fstatat(dirfd(dir), entry, &about, AT_SYMLINK_NOFOLLOW) == 0 &&
			 S_ISDIR(about.st_mode))
			remove_directory(removal, dirfd(dir), entry, name);
		else if (unlinkat(dirfd(dir), entry, 0) < 0 && errno != ENOENT)
			note_failure(removal, name);
	}
}

int owned_create(const char *path, const char *kind, struct error *err)
{
	SCOPED_DIR DIR *dir =
		mkdir(path, 0700) == 0 || errno == EEXIST ? open_directory(AT_FDCWD, path) : NULL;
	SCOPED_FREE char *mark = NULL;
	int fd = -1, status = 0;

	if (!dir)
		return error_set(err, "cannot create directory '%s': %s", path, strerror(errno));
	mark = xasprintf(OWNED_MARK "%s", kind);
	if (next_entry(dir) && !has_mark(dir, mark))
		status = error_set(
			err, "'%s' exists and was not created by dstrain; move or rename it", path);
	else if ((fd = openat(dirfd(dir), mark, O_WRONLY | O_CREAT | O_CLOEXEC, 0600)) < 0)
		status = error_set(err, "cannot write '%s/%s': %s", path, mark, strerror(errno));
	file_close(&fd);
	return status;
}

bool owned_is_marked(const char *path, const char *kind)
{
	SCOPED_FREE char *mark = xasprintf(OWNED_MARK "%s", kind);
	SCOPED_DIR DIR *dir = open_directory(AT_FDCWD, path);

	return dir && has_mark(dir, mark);
}

bool owned_has_others(const char *path, const char *const *names)
{
	SCOPED_DIR DIR *dir = open_directory(AT_FDCWD, path);
	const char *entry;

	if (!dir)
		return true;
	while ((entry = next_entry(dir)))
		if (strncmp(entry, OWNED_MARK, strlen(OWNED_MARK)) != 0 && names &&
		    !path_matches(entry, names, FNM_EXTMATCH))
			return true;
	return false;
}

static int keep_unproven(const char *path, struct error *err)
{
	error_set(err, "not removing '%s': dstrain did not create it", path);
	return 1;
}

/* The mark goes last, so that an interrupted removal can be repeated. An empty directory needs no
 * mark: a crash can leave one just before the mark is written or just after it is removed. */
int owned_remove(const char *path, const char *kind, const char *const *names, struct error *err)
{
	struct removal removal = { .root = path, .names = names, .err = err };
	DIR *dir = open_directory(AT_FDCWD, path);
	char *mark;

	assert(kind || names);
	if (!dir && errno == ENOENT)
		return 0;
	if (!dir && (errno == ENOTDIR || errno == ELOOP))
		return keep_unproven(path, err);
	if (!dir)
		return error_set(err, "cannot remove '%s': %s", path, strerror(errno));
	removal.mark = mark = kind ? xasprintf(OWNED_MARK "%s", kind) : NULL;
	if (!mark || has_mark(dir, mark))
		remove_entries(&removal, dir, NULL);
	else if (next_entry(dir))
		removal.status = keep_unproven(path, err);
	if (removal.status == 0 && mark)
		unlinkat(dirfd(dir), mark, 0);
	closedir(dir);
	free(mark);
	if (removal.status == 0 && rmdir(path) < 0 && errno != ENOENT)
		return error_set(err, "cannot remove '%s': %s", path, strerror(errno));
	return removal.status;
}
