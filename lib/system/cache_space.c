/* The disk space of derived files. Entries are evicted in the order of their last use. */
#define _GNU_SOURCE /* flock, O_NOFOLLOW */
#include "lib/system/cache_space.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"

/* Recent entries are exempt from the size limit, or the files of one run could evict each other. */
enum { RECENT_S = 3600, OLD_S = 30 * 24 * 3600 };
/* A twentieth of a file system, up to this size, is left for checkpoints and other programs. */
enum { RESERVE_BYTES = 256 << 20, RESERVE_SHARE = 20 };

#define DEFAULT_LIMIT_BYTES (UINT64_C(20) << 30)

struct cache_entry {
	char *path;
	uint64_t bytes;
	time_t used; /* 0: the entry is incomplete */
};

struct cache_entries {
	struct cache_entry *items; /* least recently used first */
	size_t count;
	uint64_t bytes;
};

/* A seal that was removed before it was locked protects nothing. */
int cache_space_lock(const char *path)
{
	char *name = xasprintf("%s" CACHE_SEAL, path);
	int fd = open(name, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600), code = 0;
	struct stat locked, named;

	if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) < 0 || fstat(fd, &locked) < 0)
		code = errno;
	else if (locked.st_uid != geteuid() || !S_ISREG(locked.st_mode))
		code = EPERM;
	else if (stat(name, &named) < 0 || named.st_ino != locked.st_ino)
		code = EWOULDBLOCK;
	if (code)
		file_close(&fd);
	free(name);
	errno = code;
	return fd;
}

void cache_space_unlock(int *seal)
{
	if (*seal >= 0)
		flock(*seal, LOCK_UN); /* a child process may have inherited the descriptor */
	file_close(seal);
}

void cache_space_remove(const char *path)
{
	static const char *const suffixes[] = { "", CACHE_PART, CACHE_SEAL };

	for (size_t i = 0; i < ARRAY_SIZE(suffixes); i++) {
		SCOPED_FREE char *name = xasprintf("%s%s", path, suffixes[i]);

		unlink(name);
	}
}

static struct cache_entry describe_entry(char *path)
{
	SCOPED_FREE char *name = xasprintf("%s" CACHE_SEAL, path);
	struct cache_entry entry = { .path = path };
	struct stat file, seal;

	if (lstat(path, &file) == 0) {
		entry.bytes = (uint64_t)file.st_size;
		entry.used = lstat(name, &seal) == 0 && seal.st_size ? seal.st_mtime : 0;
	}
	return entry;
}

static int compare_use(const void *a, const void *b)
{
	const struct cache_entry *one = a, *two = b;

	return (one->used > two->used) - (one->used < two->used);
}

/* An entry is listed for its file; if that is missing, for its seal or its part. */
static struct cache_entries list_entries(const char *dir)
{
	size_t prefix = strlen(CACHE_PREFIX), length = prefix + DIGEST_HEX - 1;
	struct cache_entries list = { 0 };
	SCOPED_DIR DIR *stream = opendir(dir);
	const struct dirent *found;

	while (stream && (found = readdir(stream))) {
		const char *name = found->d_name;
		SCOPED_FREE char *path = NULL;

		if (strncmp(name, CACHE_PREFIX, prefix) != 0 ||
		    prefix + strspn(name + prefix, "0123456789abcdef") != length)
			continue;
		path = xasprintf("%s/%.*s", dir, (int)length, name);
		if (name[length] && file_exists(path))
			continue;
		list.items = xgrow(list.items, list.count, sizeof(*list.items));
		list.items[list.count] = describe_entry(TAKE(path));
		list.bytes += list.items[list.count++].bytes;
	}
	if (list.count)
		qsort(list.items, list.count, sizeof(*list.items), compare_use);
	return list;
}

static void release_entries(struct cache_entries *list)
{
	for (size_t i = 0; i < list->count; i++)
		free(list->items[i].path);
	free(list->items);
}

/* Returns false if the entry is in use, or was used after it was listed. */
static bool evict_entry(const struct cache_entry *entry, bool dry)
{
	int seal = cache_space_lock(entry->path);
	int fd = seal < 0 ? -1 : open(entry->path, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
	bool unused = seal >= 0 && (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) == 0) &&
		      describe_entry(entry->path).used == entry->used;

	cache_space_unlock(&fd);
	if (unused && !dry)
		cache_space_remove(entry->path);
	cache_space_unlock(&seal);
	return unused;
}

int cache_space_trim(const char *dir, struct error *err)
{
	const char *given = getenv("DSTRAIN_CACHE_LIMIT");
	uint64_t limit = DEFAULT_LIMIT_BYTES;
	SCOPED(release_entries) struct cache_entries list = { 0 };
	time_t now = (time_t)clock_wall();

	if (given && given[0] && units_bytes(&limit, given, err) < 0)
		return error_prefix(err, "DSTRAIN_CACHE_LIMIT");
	list = list_entries(dir);
	for (size_t i = 0; i < list.count; i++) {
		const struct cache_entry *entry = &list.items[i];

		if (now - entry->used > (list.bytes > limit ? RECENT_S : OLD_S) &&
		    evict_entry(entry, false))
			list.bytes -= entry->bytes;
	}
	return 0;
}

static struct cache_space measure_space(int fd)
{
	struct cache_space space = { .available = UINT64_MAX };
	struct statfs disk;
	uint64_t memory;

	if (fstatfs(fd, &disk) < 0)
		return space;
	if (disk.f_blocks) { /* some file systems state no size */
		uint64_t reserve = disk.f_blocks * (uint64_t)disk.f_frsize / RESERVE_SHARE;

		reserve = reserve < RESERVE_BYTES ? reserve : RESERVE_BYTES;
		space.available = disk.f_bavail * (uint64_t)disk.f_frsize;
		space.available -= reserve < space.available ? reserve : space.available;
	}
	space.memory = disk.f_type == TMPFS_MAGIC || disk.f_type == RAMFS_MAGIC;
	memory = space.memory ? limit_memory().available_bytes : 0;
	if (memory && memory < space.available)
		space.available = memory;
	return space;
}

struct cache_space cache_space_claim(int fd, const char *dir, uint64_t wanted)
{
	struct cache_space space = measure_space(fd);
	uint64_t possible = space.available;
	SCOPED(release_entries) struct cache_entries list = { 0 };

	if (space.available >= wanted || !dir)
		return space;
	list = list_entries(dir);
	for (size_t i = 0; i < list.count; i++)
		possible += evict_entry(&list.items[i], true) ? list.items[i].bytes : 0;
	for (size_t i = 0; possible >= wanted && i < list.count && space.available < wanted; i++)
		space.available += evict_entry(&list.items[i], false) ? list.items[i].bytes : 0;
	if (possible < wanted)
		space.available = possible;
	return space;
}
