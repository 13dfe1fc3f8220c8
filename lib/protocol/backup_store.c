/* The frozen files of one run on one machine. */
#include "lib/protocol/backup_store.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <linux/fs.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/protocol/copy_time.h"
#include "lib/protocol/output_files.h"
#include "lib/system/file.h"
#include "lib/system/owned.h"

enum { PIECE_BYTES = 256 << 10 };

char *backup_store_path(const char *cache_dir, const char *id, enum backup_kind kind)
{
	return xasprintf("%s/" BACKUP_STORE_KIND "/%s.%d", cache_dir, id, (int)kind);
}

char *backup_store_object(const char *store, const char *digest)
{
	return xasprintf("%s/data/%s", store, digest);
}

int backup_store_create(const char *store, struct error *err)
{
	SCOPED_FREE char *parent = path_parent(store), *data = path_join(store, "data");
	SCOPED_FREE char *links = path_join(store, "links");

	output_remove(store, BACKUP_STORE_COLLECTED);
	if (dir_make(parent, err) == 0 && owned_create(store, BACKUP_STORE_KIND, err) == 0 &&
	    dir_make(data, err) == 0 && dir_make(links, err) == 0)
		return 0;
	return error_set_kind(err, ERROR_WRITE);
}

/* Hashes the file, and copies it unless `to` is -1. Sets errno on failure. */
static int hash_bytes(int from, int to, struct output_file *file)
{
	SCOPED_FREE char *piece = xmalloc(PIECE_BYTES);
	struct digest *sum = digest_begin();
	uint64_t at = 0;

	for (ssize_t got; at < file->size; at += (uint64_t)got) {
		errno = ENODATA;
		got = pread(from, piece, numbers_min(file->size - at, PIECE_BYTES), (off_t)at);
		if (got <= 0 || (to >= 0 && file_write_all(to, piece, (size_t)got) < 0))
			break;
		digest_add(sum, piece, (size_t)got);
	}
	digest_end(sum, file->digest);
	return at < file->size ? -1 : 0;
}

int backup_store_copy(const char *store, int fd, struct output_file *file, struct error *err)
{
	SCOPED_FREE char *temporary = backup_store_object(store, "new-XXXXXX"), *object = NULL;
	int to = mkstemp(temporary), status;

	if (to < 0)
		return output_write_error(store, err);
	if (ioctl(to, FICLONE, fd) == 0 && ftruncate(to, (off_t)file->size) == 0)
		status = hash_bytes(to, -1, file);
	else
		status = hash_bytes(fd, to, file);
	object = backup_store_object(store, file->digest);
	if (status < 0 || fdatasync(to) < 0 || rename(temporary, object) < 0) {
		status = output_write_error(store, err);
		unlink(temporary);
	}
	close(to);
	return status;
}

/* The mark is a further link, so it does not apply to a copy that replaces the object. */
static char *mark_path(const char *store, const struct output_file *file)
{
	return xasprintf("%s/links/%s.%" PRIu64, store, file->digest, file->modified_ns);
}

int backup_store_link(const char *store, int fd, struct output_file *file, struct error *err)
{
	SCOPED_FREE char *source = xasprintf("/proc/self/fd/%d", fd), *mark = NULL, *object = NULL;

	if (!file->digest[0] && hash_bytes(fd, -1, file) < 0)
		return error_set(err, "cannot read '%s': %s", file->name, strerror(errno));
	mark = mark_path(store, file);
	object = backup_store_object(store, file->digest);
	if (!file_exists(object) &&
	    (linkat(AT_FDCWD, source, AT_FDCWD, mark, AT_SYMLINK_FOLLOW) < 0 ||
	     link(mark, object) < 0))
		return output_write_error(store, err);
	return 0;
}

static int extract_link(const char *object, const struct output_file *file, const char *path,
			struct error *err)
{
	SCOPED_BUF struct buf target = { 0 };

	if (file_read(&target, object, PATH_MAX, err) < 0)
		return -1;
	if (!output_link_is_inner(file->name, buf_text(&target)))
		return error_set(err, "the link leaves the directory (protocol error)");
	return symlink(buf_text(&target), path) < 0 ? output_write_error(path, err) : 0;
}

int backup_store_clone(const char *object, const char *path, struct error *err)
{
	SCOPED(file_close) int from = open(object, O_RDONLY | O_CLOEXEC);
	SCOPED(file_close)
	int to = from < 0 ? -1 : open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

	if (to >= 0 && file_copy(to, from) == 0 && fdatasync(to) == 0)
		return 0;
	output_write_error(path, err);
	unlink(path);
	return -1;
}

int backup_store_extract(const char *store, const struct output_file *file, const char *path,
			 bool links, struct error *err)
{
	SCOPED_FREE char *object = backup_store_object(store, file->digest);
	SCOPED_FREE char *mark = mark_path(store, file);
	bool is_link = file->flags & OUTPUT_INNER_LINK;

	unlink(path);
	links = links && !is_link && link(object, path) == 0;
	if (is_link ? extract_link(object, file, path, err) < 0
		    : !links && backup_store_clone(object, path, err) < 0)
		return -1;
	if (!is_link)
		chmod(path, file_user_mode(file->mode) | 0600);
	copy_time_set(path, file->modified_ns);
	if (links && link(object, mark) < 0 && errno != EEXIST)
		return output_write_error(store, err);
	return 0;
}

/* Removes a mark that no longer applies, and an object that the program has written to. */
static void check_mark(const char *store, struct output_file *mark)
{
	SCOPED_FREE char *path = xasprintf("%s/links/%s", store, mark->name);
	SCOPED_FREE char *object = NULL, *unchanged = NULL;
	struct stat marked, stored;

	snprintf(mark->digest, sizeof(mark->digest), "%.64s", mark->name);
	object = backup_store_object(store, mark->digest);
	unchanged = mark_path(store, mark);
	if (stat(path, &marked) == 0 && stat(object, &stored) == 0 &&
	    marked.st_ino == stored.st_ino) {
		if (strcmp(path, unchanged) == 0)
			return;
		unlink(object);
	}
	unlink(path);
}

void backup_store_list(struct output_files *out, const char *store)
{
	SCOPED_FREE char *data = path_join(store, "data"), *links = path_join(store, "links");
	SCOPED(output_files_release) struct output_files marks = { 0 };
	const struct opt_texts all = { 0 };

	output_files_list(&marks, links, &all, IGNORE_ERROR);
	for (size_t i = 0; i < marks.count; i++)
		check_mark(store, &marks.entries[i]);
	output_files_list(out, data, &all, IGNORE_ERROR);
}

void backup_store_drop(const char *store, const char *digest)
{
	SCOPED_FREE char *object = backup_store_object(store, digest);
	SCOPED_FREE char *partial = xasprintf("%s.part", object);

	unlink(object);
	unlink(partial);
}
