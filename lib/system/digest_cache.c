/* SHA-256 of a user's files, cached by their metadata. */
#include "lib/system/digest_cache.h"

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/system/cache.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "lib/system/log.h"

enum { CACHED_BYTES = 1 << 20, SLOW_BYTES = 1 << 29, ENTRY_BYTES = 256, NANO = 1000000000 };

/* Timestamp granularity: one kernel tick, or up to 2 s on file systems without fractions. */
static const double fine_tick_s = 0.011, coarse_tick_s = 2;

void file_stamp_add(struct file_stamp *stamp, struct digest *sum, const char *name,
		    const struct file_stamp *file)
{
	digest_add(sum, name, strlen(name) + 1);
	digest_add(sum, file, sizeof(*file));
	stamp->bytes += file->bytes;
	stamp->ctime_ns = file->ctime_ns > stamp->ctime_ns ? file->ctime_ns : stamp->ctime_ns;
}

void file_stamp_end(struct file_stamp *stamp, struct digest *sum)
{
	char hex[DIGEST_HEX];

	digest_end(sum, hex);
	sscanf(hex, "%15" SCNx64, &stamp->mtime_ns);
}

/* Adding, removing, renaming or writing a file changes the checksum that takes the place of the
 * folder's mtime. */
static int stamp_folder(struct file_stamp *out, const char *path, const struct stat *about,
			struct error *err)
{
	struct file_stamp stamp = { .device = about->st_dev, .inode = about->st_ino }, file = { 0 };
	struct digest *digest = digest_begin();
	SCOPED(folder_release) struct folder folder = { 0 };
	int status = folder_list(&folder, path, err);

	for (size_t i = 0; i < folder.count && status == 0; i++) {
		status = file_stamp_read(&file, folder.paths[i], err);
		file_stamp_add(&stamp, digest, folder.paths[i] + folder.root_length, &file);
	}
	file_stamp_end(&stamp, digest);
	if (status == 0)
		*out = stamp;
	return status;
}

int file_stamp_read(struct file_stamp *out, const char *path, struct error *err)
{
	struct stat about;

	if (stat(path, &about) < 0)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	if (S_ISDIR(about.st_mode))
		return stamp_folder(out, path, &about, err);
	if (!S_ISREG(about.st_mode))
		return error_file(err, path, "is not a regular file");
	*out = (struct file_stamp){
		.device = about.st_dev,
		.inode = about.st_ino,
		.bytes = (uint64_t)about.st_size,
		.mtime_ns = (uint64_t)about.st_mtim.tv_sec * NANO + (uint64_t)about.st_mtim.tv_nsec,
		.ctime_ns = (uint64_t)about.st_ctim.tv_sec * NANO + (uint64_t)about.st_ctim.tv_nsec,
	};
	return 0;
}

bool file_stamp_equal(const struct file_stamp *a, const struct file_stamp *b)
{
	return memcmp(a, b, sizeof(*a)) == 0;
}

void file_stamp_settle(const struct file_stamp *stamp)
{
	double tick_s = stamp->ctime_ns % NANO ? fine_tick_s : coarse_tick_s;
	double age_s = clock_wall() - (double)stamp->ctime_ns / NANO;

	if (fabs(age_s) < tick_s)
		clock_sleep(tick_s - age_s);
}

/* The cache has one entry per inode. Returns NULL for a file that is not cached. */
static char *entry_path(const struct file_stamp *stamp)
{
	SCOPED_FREE char *name = xasprintf("%" PRIx64 "-%" PRIx64, stamp->device, stamp->inode);

	return stamp->bytes < CACHED_BYTES ? NULL : cache_path("digests", name, IGNORE_ERROR);
}

/* An entry is this text followed by the digest. */
static char *entry_key(const struct file_stamp *stamp)
{
	return xasprintf("%" PRIu64 " %" PRIu64 " %" PRIu64 " ", stamp->bytes, stamp->mtime_ns,
			 stamp->ctime_ns);
}

bool digest_cache_read(char hex[DIGEST_HEX], const struct file_stamp *stamp)
{
	SCOPED_FREE char *path = entry_path(stamp);
	SCOPED_FREE char *key = entry_key(stamp);
	size_t length = strlen(key);
	SCOPED_BUF struct buf entry = { 0 };

	if (!path || file_read(&entry, path, ENTRY_BYTES, IGNORE_ERROR) < 0 ||
	    entry.length != length + DIGEST_HEX - 1 || strncmp(buf_text(&entry), key, length) != 0)
		return false;
	memcpy(hex, buf_text(&entry) + length, DIGEST_HEX);
	return true;
}

/* Failure only costs time later. */
void digest_cache_write(const char hex[DIGEST_HEX], const struct file_stamp *stamp)
{
	SCOPED_FREE char *path = entry_path(stamp), *key = entry_key(stamp);
	SCOPED_FREE char *entry = xasprintf("%s%s", key, hex);
	SCOPED_FREE char *folder = path ? path_parent(path) : NULL;

	if (path && dir_make(folder, IGNORE_ERROR) == 0)
		file_write_unsynced(path, entry, strlen(entry), IGNORE_ERROR);
}

static int digest_folder(char hex[DIGEST_HEX], const char *path, struct error *err)
{
	struct digest *digest = digest_begin();
	SCOPED(folder_release) struct folder folder = { 0 };
	int status = folder_list(&folder, path, err);

	for (size_t i = 0; i < folder.count && status == 0; i++) {
		const char *name = folder.paths[i] + folder.root_length;
		char file[DIGEST_HEX] = "";

		status = digest_file(file, folder.paths[i], err);
		digest_add(digest, name, strlen(name) + 1);
		digest_add(digest, file, sizeof(file));
	}
	digest_end(digest, hex);
	return status;
}

int digest_cached(char hex[DIGEST_HEX], struct file_stamp *stamp, const char *path,
		  struct error *err)
{
	struct file_stamp after;

	if (file_stamp_read(stamp, path, err) < 0)
		return -1;
	if (digest_cache_read(hex, stamp))
		return 0;
	if (stamp->bytes >= SLOW_BYTES)
		log_info("computing the checksum of '%s', which is new or has changed", path);
	file_stamp_settle(stamp);
	if ((folder_is(path) ? digest_folder : digest_file)(hex, path, err) < 0 ||
	    file_stamp_read(&after, path, err) < 0)
		return -1;
	if (!file_stamp_equal(stamp, &after))
		return error_file(
			err, path,
			"changed while it was being read; wait until it is fully written");
	digest_cache_write(hex, stamp);
	return 0;
}
