/* Moves a program's files between its directory and the store of its frozen files. */
#define _GNU_SOURCE /* F_SETLEASE, memfd_create */
#include "runtime/agent/output_freeze.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/backup_store.h"
#include "lib/protocol/output_files.h"
#include "lib/system/file.h"

enum { PINNED_FILES = 500 }; /* each takes a descriptor */

/* True if a copy leaves enough space for the program's next save. */
static bool has_space(const char *store, uint64_t bytes)
{
	struct statvfs disk;

	return statvfs(store, &disk) < 0 || (uint64_t)disk.f_bavail * disk.f_frsize >= 2 * bytes;
}

/* A log that has grown still begins with the listed version. */
static bool is_version(int fd, const struct output_file *file)
{
	struct output_file now;
	struct stat about;

	if (fstat(fd, &about) < 0 || !S_ISREG(about.st_mode))
		return false;
	output_file_describe(&now, &about);
	if (file->flags & OUTPUT_INNER_LINK)
		return now.size == file->size;
	return output_file_same(&now, file) || (output_is_log(file->name) && now.size > file->size);
}

/* The descriptor outlasts a removal. The lease makes the program's next open for writing wait until
 * the descriptor is closed, or for /proc/sys/fs/lease-break-time. Some file systems have no leases.
 */
static int pin(const char *root, const struct output_file *file)
{
	SCOPED_FREE char *target =
		file->flags & OUTPUT_INNER_LINK ? output_link_target(root, file->name) : NULL;
	int fd = target ? memfd_create("link", MFD_CLOEXEC) : output_open(root, file->name);

	if (target)
		file_write_all(fd, target, strlen(target));
	else if (fd >= 0 && !(file->flags & OUTPUT_LOOSE))
		fcntl(fd, F_SETLEASE, F_RDLCK);
	return fd;
}

/* Returns 1 if the file has changed. */
static int freeze_one(struct output_file *file, int fd, const char *store, bool links,
		      struct error *err)
{
	int status = 0;

	if (fd < 0 && errno == EACCES)
		return error_set(err, "cannot read '%s': %s", file->name, strerror(errno));
	if (!is_version(fd, file))
		return 1;
	if (!links || backup_store_link(store, fd, file, err) < 0)
		status = backup_store_copy(store, fd, file, err);
	if (is_version(fd, file))
		return status;
	backup_store_drop(store, file->digest);
	file->digest[0] = '\0';
	return 1;
}

int output_freeze(struct output_files *files, const char *root, const char *store,
		  struct error *err)
{
	SCOPED_FREE int *fds = xcalloc(files->count, sizeof(*fds));
	size_t pinned = 0;
	uint64_t bytes = 0;
	bool is_full;
	int status;

	for (size_t i = 0; i < files->count; i++) {
		const struct output_file *file = &files->entries[i];

		fds[i] = file->flags & OUTPUT_LOOSE || pinned++ >= PINNED_FILES ? -1
										: pin(root, file);
		bytes += file->flags & OUTPUT_SHARES ? 0 : file->size;
	}
	status = backup_store_create(store, err);
	is_full = !has_space(store, bytes);
	for (size_t i = 0; i < files->count; i++) {
		struct output_file *file = &files->entries[i];
		bool is_loose = file->flags & OUTPUT_LOOSE;
		bool links = file->flags & OUTPUT_SHARES || (is_full && !is_loose);

		if (status == 0 && fds[i] < 0)
			fds[i] = pin(root, file);
		if (status == 0)
			status = freeze_one(file, fds[i], store, links, err);
		if (status > 0 && is_loose)
			status = 0;
		file_close(&fds[i]);
	}
	return status < 0 ? -1 : 0;
}

int output_thaw(const struct output_file *file, const char *store, const char *path,
		struct error *err)
{
	SCOPED_FREE char *object = backup_store_object(store, file->digest);
	struct stat about;
	bool is_unshared = stat(object, &about) == 0 && about.st_nlink == 1;
	bool links = file->flags & OUTPUT_SHARES || !has_space(store, file->size);

	return backup_store_extract(store, file, path, links && is_unshared, err);
}
