/* The data files of an upload in this host's cache directory. */
#define _DEFAULT_SOURCE /* flock */
#include "runtime/agent/cache_store.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/backup_store.h"
#include "lib/protocol/block.h"
#include "lib/protocol/copy_time.h"
#include "lib/system/cache.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/owned.h"
#include "runtime/agent/cache.h"
#include "runtime/agent/cache_lease.h"

enum {
	DIGITS = DIGEST_HEX - 1,
	CLAIMS = 256, /* files locked at once; each takes a descriptor */
	COPY_BYTES = 1 << 30,
};

static const double abandoned_s = 7 * 24 * 3600;
static const double hung_s = 4 * BLOCK_STALL_S; /* NFS caches file times for up to 60 s */

static bool starts_with_digest(const char *text)
{
	return text && strspn(text, "0123456789abcdef") == DIGITS;
}

static DIR *open_folder(const struct cache_store *store, const char *name)
{
	SCOPED_FREE char *path = path_join(store->directory, name);

	return opendir(path);
}

/* Returns the next name that starts with a digest and a dot; NULL at the end. */
static const char *next_name(DIR *folder)
{
	const struct dirent *entry;

	while (folder && (entry = readdir(folder)))
		if (starts_with_digest(entry->d_name) && entry->d_name[DIGITS] == '.')
			return entry->d_name;
	return NULL;
}

/* Without locks in the file system, writers of one file store the same bytes at the same offsets,
 * which is harmless. */
static bool try_lock(int fd)
{
	return flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK;
}

/* Returns false if the file stays because a process may use it. flock protects the files of earlier
 * releases, which have no leases. */
static bool remove_unused(const char *path)
{
	SCOPED(file_close) int fd = open(path, O_RDWR | O_NOFOLLOW | O_CLOEXEC);

	return fd < 0 ? errno == ENOENT : try_lock(fd) && !unlink(path);
}

/* Earlier releases gave partial files a suffix of 16 random digits. */
static bool is_partial(const char *name)
{
	const char *suffix = name + DIGITS + 1;

	return strcmp(suffix, "part") == 0 ||
	       (strspn(suffix, "0123456789abcdef") == 16 && !suffix[16]);
}

static void remove_abandoned(const struct cache_store *store)
{
	SCOPED_DIR DIR *folder = open_folder(store, "data");

	for (const char *name; (name = next_name(folder));) {
		SCOPED_FREE char *path = xasprintf("%s/data/%s", store->directory, name);
		SCOPED_FREE char *digest = xstrndup(name, DIGITS);
		struct stat about;

		if (is_partial(name) && stat(path, &about) == 0 &&
		    clock_wall() > (double)about.st_mtime + abandoned_s &&
		    !cache_lease_covers(store->directory, digest))
			remove_unused(path);
	}
}

static char *record_path(const struct cache_store *store, const char *origin, const char *digest)
{
	return xasprintf("%s/origins/%s.%s", store->directory, origin, digest);
}

static int add_file(struct cache_store *store, const struct json *entry, struct error *err)
{
	const char *digest = json_get_text(entry, "digest");
	const char *origin = json_get_text(entry, "origin");
	struct store_file *file = &store->files[store->count];
	SCOPED_FREE char *record = NULL;

	if (!starts_with_digest(digest) || (origin && !starts_with_digest(origin)))
		return error_set(err, "received an invalid list of files (protocol error)");
	store->count++;
	memcpy(file->digest, digest, DIGITS);
	file->path = xasprintf("%s/data/%s", store->directory, file->digest);
	file->partial_path = xasprintf("%s.part", file->path);
	file->bytes = json_get_count(entry, "bytes", 0);
	file->dated = json_get_bool(entry, "dated", false);
	file->partial = -1;
	file->is_wanted = json_get_bool(entry, "wanted", true);
	if (!origin)
		return 0;
	memcpy(file->origin, origin, DIGITS);
	cache_lease_add(file->digest);
	record = record_path(store, file->origin, file->digest);
	if (mkdir(record, 0700) < 0 && errno != EEXIST)
		return error_set(err, "cannot create '%s': %s; " CACHE_ADVICE, record,
				 strerror(errno));
	return 0;
}

int cache_store_open(struct cache_store *store, const char *directory, const struct json *files,
		     struct error *err)
{
	SCOPED_FREE char *origins = path_join(directory, "origins");
	int status = 0;

	if (json_get(json_at(files, 0), "wanted"))
		status = backup_store_create(directory, err);
	else if (json_size(files))
		status = dir_make(origins, err);
	store->directory = xstrdup(directory);
	store->files = xcalloc(json_size(files), sizeof(*store->files));
	remove_abandoned(store);
	for (size_t i = 0; i < json_size(files) && status == 0; i++)
		status = add_file(store, json_at(files, i), err);
	return status;
}

static void drop_sum(struct store_file *file)
{
	char unused[DIGEST_HEX];

	if (file->sum)
		digest_end(file->sum, unused);
	file->sum = NULL;
}

static void unclaim(struct store_file *file)
{
	int fd = atomic_exchange(&file->partial, -1);

	drop_sum(file);
	file_close(&fd);
}

static void discard(struct store_file *file)
{
	file->held = 0;
	unlink(file->partial_path);
	unclaim(file);
}

static bool find_complete(struct store_file *file)
{
	struct stat about;

	file->complete =
		stat(file->path, &about) == 0 && about.st_mode & S_IRUSR &&
		(!file->dated || cache_is_dated(&about, file->digest)) &&
		((uint64_t)about.st_size == file->bytes ||
		 (file->dated && (file->complete || cache_repack(file->path, file->bytes, -1))));
	if (file->complete)
		file->held = file->bytes;
	return file->complete;
}

static int watch_writer(struct store_file *file, const struct stat *about, struct error *err)
{
	double stamp = (double)about->st_mtim.tv_sec + (double)about->st_mtim.tv_nsec * 1e-9;

	if (stamp != file->stamp)
		file->stamp_changed = clock_now();
	file->stamp = stamp;
	if (clock_now() < file->stamp_changed + hung_s)
		return 0;
	return error_set(err,
			 "another process has locked '%s' and made no progress for %g seconds; "
			 "stop that process, or remove the file",
			 file->partial_path, hung_s);
}

static int claim(struct store_file *file, struct error *err)
{
	int fd = open(file->partial_path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	struct stat opened = { 0 }, named;
	bool locked;

	if (fd < 0)
		return error_set(err, "cannot write '%s': %s; " CACHE_ADVICE, file->partial_path,
				 strerror(errno));
	locked = try_lock(fd);
	/* The previous writer may have renamed or removed the file since it was opened. */
	if (fstat(fd, &opened) < 0 || !locked || stat(file->partial_path, &named) < 0 ||
	    named.st_ino != opened.st_ino) {
		close(fd);
		return watch_writer(file, &opened, err);
	}
	file->partial = fd;
	file->held = (uint64_t)opened.st_size;
	if (file->held > file->bytes) {
		discard(file);
		return watch_writer(file, &opened, err); /* its removal may keep failing */
	}
	if (find_complete(file) && unlink(file->partial_path) == 0)
		unclaim(file);
	return 0;
}

int cache_store_claim(struct cache_store *store, struct error *err)
{
	size_t claimed = 0;

	for (size_t i = 0; i < store->count; i++) {
		struct store_file *file = &store->files[i];

		if (file->is_received)
			continue;
		if (file->partial < 0 && !find_complete(file) && file->is_wanted &&
		    claimed < CLAIMS && claim(file, err) < 0)
			return -1;
		claimed += file->partial >= 0;
	}
	return 0;
}

void cache_store_unclaim(struct cache_store *store)
{
	for (size_t i = 0; i < store->count; i++)
		if (store->files[i].partial >= 0 && store->files[i].held == 0)
			discard(&store->files[i]);
		else
			unclaim(&store->files[i]);
}

void cache_store_touch(const struct cache_store *store)
{
	for (size_t i = 0; i < store->count; i++)
		if (store->files[i].partial >= 0)
			utimensat(AT_FDCWD, store->files[i].partial_path, NULL, 0);
}

static bool is_current(const struct cache_store *store, const char *digest)
{
	for (size_t i = 0; i < store->count; i++)
		if (strcmp(store->files[i].digest, digest) == 0)
			return true;
	return false;
}

static struct json *version_new(const struct cache_store *store, size_t file, const char *digest)
{
	SCOPED_FREE char *path = xasprintf("%s/data/%s", store->directory, digest);
	struct json *version = json_object_new();
	uint64_t bytes = 0;

	file_size(&bytes, path, IGNORE_ERROR);
	json_add_count(version, "file", file);
	json_add_text(version, "digest", digest);
	json_add_count(version, "bytes", bytes);
	return version;
}

struct json *cache_store_versions(const struct cache_store *store)
{
	struct json *versions = json_array_new();
	SCOPED_DIR DIR *folder = open_folder(store, "origins");

	for (const char *name; (name = next_name(folder));) {
		const char *digest = name + DIGITS + 1;
		size_t i = 0;

		while (i < store->count && strncmp(store->files[i].origin, name, DIGITS) != 0)
			i++;
		if (i < store->count && starts_with_digest(digest) && !is_current(store, digest))
			json_add(versions, NULL, version_new(store, i, digest));
	}
	return versions;
}

/* A copy that ends early is still a valid beginning. */
void cache_store_extend(const struct cache_store *store, struct store_file *file,
			const char *digest)
{
	SCOPED_FREE char *path = xasprintf("%s/data/%s", store->directory, digest);
	SCOPED(file_close) int from = open(path, O_RDONLY | O_CLOEXEC);
	off_t offset = (off_t)file->held;

	drop_sum(file);
	if (from >= 0 && file->partial >= 0 && lseek(file->partial, offset, SEEK_SET) == offset)
		while (sendfile(file->partial, from, &offset, COPY_BYTES) > 0)
			file->held = (uint64_t)offset;
}

static size_t count_origins(const struct cache_store *store, const char *digest)
{
	SCOPED_DIR DIR *folder = open_folder(store, "origins");
	size_t count = 0;

	for (const char *name; (name = next_name(folder));)
		count += strcmp(name + DIGITS + 1, digest) == 0;
	return count;
}

void cache_store_remove(const struct cache_store *store, const struct store_file *file,
			const char *digest)
{
	SCOPED_FREE char *record = record_path(store, file->origin, digest);
	SCOPED_FREE char *path = xasprintf("%s/data/%s", store->directory, digest);
	SCOPED_FREE char *partial = xasprintf("%s.part", path), *folder = cache_folder_of(path);

	if (file_exists(record) &&
	    (count_origins(store, digest) > 1 ||
	     (!cache_lease_covers(store->directory, digest) && remove_unused(path) &&
	      remove_unused(partial) && owned_remove(folder, "inputs", NULL, IGNORE_ERROR) >= 0)))
		rmdir(record);
}

static int fail_to_write(struct store_file *file, struct error *err)
{
	int reason = errno;
	SCOPED_FREE char *folder = xstrndup(file->path, strlen(file->path) - DIGITS);
	struct statvfs disk = { 0 };

	discard(file);
	if (reason != ENOSPC && reason != EDQUOT)
		return error_set(err, "cannot write '%s': %s; " CACHE_ADVICE, file->path,
				 strerror(reason));
	statvfs(folder, &disk);
	return error_set(err,
			 "cannot write '%s': %s; it needs %llu bytes, but only %llu are free; free "
			 "up space on the host, or " CACHE_ADVICE,
			 file->path, strerror(reason), (unsigned long long)file->bytes,
			 (unsigned long long)disk.f_bavail * disk.f_frsize);
}

int store_file_append(struct store_file *file, const void *bytes, size_t length, struct error *err)
{
	if (lseek(file->partial, (off_t)file->held, SEEK_SET) < 0 ||
	    file_write_all(file->partial, bytes, length) < 0)
		return fail_to_write(file, err);
	if (file->held == 0 && !file->sum)
		file->sum = digest_begin();
	file->held += length;
	if (file->sum)
		digest_add(file->sum, bytes, length);
	return 0;
}

/* Without locks between hosts, another writer of the partial file may have renamed it. */
static bool is_renamed(const struct store_file *file)
{
	struct stat opened, named;

	return errno == ENOENT && fstat(file->partial, &opened) == 0 &&
	       stat(file->path, &named) == 0 && named.st_ino == opened.st_ino;
}

static int publish(const struct store_file *file)
{
	uint64_t time_ns = snapshot_time(file->digest) * COPY_TIME_SECOND;

	if (file->dated && file_exists(file->path))
		chmod(file->partial_path, 0600 | CACHE_WRITTEN);
	/* A backup, unlike an upload, cannot be repeated after a power failure. */
	if (!file->origin[0] && fdatasync(file->partial) < 0)
		return -1;
	if (rename(file->partial_path, file->path) < 0 && !is_renamed(file))
		return -1;
	return file->dated ? copy_time_set(file->path, time_ns) : 0;
}

int store_file_verify(struct store_file *file, struct error *err)
{
	char digest[DIGEST_HEX];

	if (file->sum)
		digest_end(file->sum, digest);
	else if (digest_file(digest, file->partial_path, err) < 0 && !find_complete(file))
		return -1;
	file->sum = NULL;
	if (!file->complete && strcmp(digest, file->digest) != 0) {
		discard(file);
		return 0;
	}
	if (!file->complete && publish(file) < 0 && !find_complete(file))
		return fail_to_write(file, err);
	file->complete = file->is_received = true;
	unclaim(file);
	return 1;
}
