/* Leases that mark the cache as in use. */
#include "runtime/agent/cache_lease.h"

#include <dirent.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/system/cache.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/lock.h"
#include "lib/system/log.h"

#define SUFFIX ".lease"

/* The lease belongs to the process, like its locks. It is set before any other thread starts. */
static struct {
	struct lock *lock;
	char *path;
} own;

/* Returns the path of the next lease whose name starts with `prefix` (caller frees), or NULL. */
static char *next_lease(DIR *dir, const char *leases, const char *prefix)
{
	const struct dirent *entry;

	while (dir && (entry = readdir(dir)))
		if (path_has_suffix(entry->d_name, SUFFIX) &&
		    strncmp(entry->d_name, prefix, strlen(prefix)) == 0)
			return path_join(leases, entry->d_name);
	return NULL;
}

static void remove_record(const char *lease)
{
	SCOPED_FREE char *record = xasprintf("%s" LOCK_RECORD, lease);

	unlink(record);
}

/* Removes the leases of this host's killed processes. A new lease may not be locked yet. */
static void remove_expired(const char *leases, const char *prefix)
{
	SCOPED_DIR DIR *dir = opendir(leases);
	struct stat about;

	for (char *path; (path = next_lease(dir, leases, prefix)); free(path)) {
		if (stat(path, &about) < 0 ||
		    clock_wall() < (double)about.st_mtime + LOCK_LEASE_S ||
		    lock_is_held(path, NULL))
			continue;
		remove_record(path);
		unlink(path);
	}
}

void cache_lease_take(const char *run)
{
	SCOPED_FREE char *leases = run && *run ? cache_path("leases", ".", IGNORE_ERROR) : NULL;
	struct utsname here;
	struct error err;
	SCOPED_FREE char *prefix = NULL;

	if (!leases)
		return;
	uname(&here);
	prefix = xasprintf("%s-", here.nodename);
	own.path = xasprintf("%s/%s%s-%d" SUFFIX, leases, prefix, run, (int)getpid());
	remove_record(own.path); /* this process wrote it before exec */
	if (dir_make(leases, &err) < 0 || lock_take(&own.lock, own.path, &err) != 0)
		log_debug("cannot lock the cache: %s", err.text);
	remove_expired(leases, prefix);
}

void cache_lease_add(const char *digest)
{
	if (!own.lock)
		return;
	dprintf(lock_fd(own.lock), "%s\n", digest);
	close(dup(lock_fd(own.lock))); /* NFS sends written data when a descriptor is closed */
}

void cache_lease_end(void)
{
	if (!own.lock)
		return;
	remove_record(own.path);
	unlink(own.path);
}

bool cache_lease_covers(const char *cache, const char *digest)
{
	SCOPED_FREE char *leases = path_join(cache, "leases");
	SCOPED_DIR DIR *dir = opendir(leases);
	bool covered = false;

	for (char *path; (path = next_lease(dir, leases, "")); free(path)) {
		SCOPED_BUF struct buf digests = { 0 };

		covered =
			covered || (file_read(&digests, path, SIZE_MAX, IGNORE_ERROR) == 0 &&
				    strstr(buf_text(&digests), digest) && lock_is_held(path, NULL));
	}
	return covered;
}
