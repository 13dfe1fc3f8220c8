/* Files that the orchestrator has sent to this host's cache directory. */
#define _DEFAULT_SOURCE /* flock */
#include "runtime/worker/cache.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/wire.h"
#include "lib/protocol/control.h"
#include "lib/protocol/snapshot.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/owned.h"
#include "runtime/data/mapped.h"
#include "runtime/train/job.h"

enum { COPY_BYTES = 1 << 30 };

/* Locks a file against removal by uploads of newer versions, until this process ends. The mapping
 * keeps the lock without using up a descriptor. */
static void hold(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) == 0)
		(void)mmap(NULL, 1, PROT_NONE, MAP_SHARED, fd, 0);
	file_close(&fd);
}

/* A cached file that does not match its digest would train something else. */
static int check_cached(const char *path, const char *digest, struct error *err)
{
	char is[DIGEST_HEX];

	hold(path);
	if (digest_file(is, path, err) < 0)
		return -1;
	if (strcmp(is, digest) == 0)
		return 0;
	unlink(path);
	return error_set(err, "'%s' is damaged and was removed; run again to transfer it anew",
			 path);
}

int cache_map_files(const struct control_plan *plan, struct job *job, struct error *err)
{
	size_t count;
	int status = 0;
	char ***files = job_files(job, &count);

	for (size_t i = 0; i < count && plan->cache_dir[0]; i++) {
		for (uint32_t k = 0; k < plan->files; k++) {
			if (strcmp(*files[i], plan->paths[k]) != 0)
				continue;
			free(*files[i]);
			*files[i] = xasprintf("%s/data/%s", plan->cache_dir, plan->digests[k]);
			status |= check_cached(*files[i], plan->digests[k], err);
			break;
		}
	}
	free(files);
	return status;
}

static int make_link(const char *path, const struct snapshot_entry *entry, struct error *err)
{
	char *target = xstrndup(entry->bytes, entry->length);
	int status = symlink(target, path);

	if (status < 0)
		error_set(err, "cannot make '%s': %s", path, strerror(errno));
	else if (target[0] == '/' && !file_exists(target))
		status = error_set(err,
				   "'%s' in the program's directory is a link to '%s', which is "
				   "not on this host; copy it there, or name '%s' in .gitignore",
				   entry->name, target, entry->name);
	free(target);
	return status;
}

static int make_file(const char *path, const struct snapshot_entry *entry, struct error *err)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC,
		      entry->kind == SNAPSHOT_PROGRAM ? 0700 : 0600);
	int status = 0;

	if (fd < 0 || file_write_all(fd, entry->bytes, entry->length) < 0)
		status = error_set(err, "cannot write '%s': %s", path, strerror(errno));
	file_close(&fd);
	return status;
}

/* Path of a file to make, after its directory. Caller frees. */
static char *place_for(const char *directory, const char *name, struct error *err)
{
	char *path = path_join(directory, name), *slash = strrchr(path, '/');
	bool there;

	*slash = '\0';
	there = file_exists(path) || dir_make(path, err) == 0;
	*slash = '/';
	if (there)
		return path;
	free(path);
	return NULL;
}

/* Makes the files of one part of the directory. */
static int unpack(const char *directory, const char *part, struct error *err)
{
	struct mapped mapped = { 0 };
	struct snapshot_entry entry;
	struct wire wire;
	int status = mapped_open(&mapped, part, err);

	wire = wire_reader(mapped.bytes, mapped.length);
	while (status == 0 && (status = snapshot_next(&wire, &entry, err)) > 0) {
		char *path = place_for(directory, entry.name, err);

		if (!path)
			status = -1;
		else
			status = entry.kind == SNAPSHOT_LINK ? make_link(path, &entry, err)
							     : make_file(path, &entry, err);
		free(path);
		free(entry.name);
	}
	mapped_release(&mapped);
	return status;
}

/* Makes a file that came by itself. Whether it was executable is unknown. */
static int copy_file(const char *directory, const char *name, const char *cached, struct error *err)
{
	char *path = place_for(directory, name, err);
	int from = open(cached, O_RDONLY | O_CLOEXEC);
	int to = path ? open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0700) : -1;
	ssize_t sent = to < 0 ? -1 : 1;

	while (sent > 0)
		sent = sendfile(to, from, NULL, COPY_BYTES);
	if (path && sent < 0)
		error_set(err, "cannot write '%s': %s", path, strerror(errno));
	file_close(&from);
	file_close(&to);
	free(path);
	return sent < 0 ? -1 : 0;
}

/* Sent parts of the directory have its path, large files in it their own: "" or the name within it.
 * NULL: another file. */
static const char *name_within(const char *directory, const char *path)
{
	size_t length = strlen(directory);

	if (strncmp(path, directory, length) != 0)
		return NULL;
	return path[length] == '/' ? path + length + 1 : path[length] ? NULL : "";
}

static int unpack_all(const char *copy, const struct control_plan *plan, const char *directory,
		      struct error *err)
{
	int status = owned_create(copy, "work", err);

	for (uint32_t i = 0; i < plan->files && status == 0; i++) {
		const char *name = name_within(directory, plan->paths[i]);
		char *cached = xasprintf("%s/data/%s", plan->cache_dir, plan->digests[i]);

		if (name)
			status = check_cached(cached, plan->digests[i], err);
		if (name && status == 0)
			status = *name ? copy_file(copy, name, cached, err)
				       : unpack(copy, cached, err);
		free(cached);
	}
	return status;
}

/* Makes the directory under a name of its own first: on some network file systems another host's
 * worker does the same in spite of the lock. */
static int make_copy(const char *copy, const struct control_plan *plan, const char *directory,
		     struct error *err)
{
	char *own = xasprintf("%s.%u", copy, (unsigned)plan->first_rank);
	int status = unpack_all(own, plan, directory, err);
	struct error ignored;

	if (status == 0 && rename(own, copy) < 0 && !file_exists(copy))
		status = error_set(err, "cannot make '%s': %s", copy, strerror(errno));
	owned_remove(own, "work", NULL, &ignored);
	free(own);
	return status;
}

/* The first worker of a host makes the copy, the others wait for it. The lock's time is that of the
 * copy: later files are the script's. */
static int make_once(const char *copy, const struct control_plan *plan, const char *directory,
		     struct error *err)
{
	char *path = xasprintf("%s.lock", copy);
	int lock = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600), status = 0;

	if (lock < 0)
		status = error_set(err, "cannot write '%s': %s", path, strerror(errno));
	else
		flock(lock, LOCK_EX);
	if (status == 0 && !file_exists(copy)) {
		status = make_copy(copy, plan, directory, err);
		futimens(lock, NULL);
	}
	file_close(&lock);
	free(path);
	return status;
}

char *cache_directory(const struct control_plan *plan, const char *directory, struct error *err)
{
	const char *run = getenv("DSTRAIN_RUN");
	char *work, *copy;

	if (!plan->cache_dir[0])
		return xstrdup(directory);
	work = path_join(plan->cache_dir, "work");
	copy = path_join(work, run && *run ? run : "none");
	if (dir_make(work, err) < 0 || make_once(copy, plan, directory, err) < 0) {
		free(copy);
		copy = NULL;
	}
	free(work);
	return copy;
}

int cache_map_program(const struct control_plan *plan, struct job *job, struct error *err)
{
	char *directory = job_directory(job), *here;

	if (!directory)
		return 0;
	here = cache_directory(plan, directory, err);
	free(directory);
	if (!here)
		return -1;
	if (job_launches(job)) {
		free(job->launch.directory);
		job->launch.directory = here;
	} else {
		char *file = path_join(here, strrchr(job->script.file, '/') + 1);

		free(job->script.file);
		job->script.file = file;
		free(here);
	}
	return 0;
}
