/* A host's copy of the directory of a run's program, which is the program's working directory. */
#define _DEFAULT_SOURCE /* flock */
#include "runtime/agent/work_copy.h"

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
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/protocol/control.h"
#include "lib/protocol/output_files.h"
#include "lib/protocol/snapshot.h"
#include "lib/system/checksums.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/owned.h"
#include "runtime/agent/cache.h"
#include "runtime/job/job.h"

/* Lists the digests of the installed files. Its entry START identifies the latest update. */
#define INSTALLED ".dstrain-installed"
#define START	  "."
#define RESTORED  ".dstrain-restored" /* exists until the first update */

struct update {
	const struct control_plan *plan;
	const char *copy;
	struct checksums before, after;
};

/* Returns the name under which this worker prepares a file: on some network file systems, another
 * host's worker updates the copy in spite of the lock. Caller frees. */
static char *temporary_path(const struct update *update)
{
	return xasprintf("%s/.dstrain-new-%u", update->copy, (unsigned)update->plan->first_rank);
}

static int move_into_place(const char *temporary, const char *path, struct error *err)
{
	SCOPED_FREE char *parent = path_parent(path);

	if (!file_exists(parent) && dir_make(parent, err) < 0)
		return -1;
	if (rename(temporary, path) < 0)
		return error_set(err, "cannot write '%s': %s", path, strerror(errno));
	return 0;
}

static int make_link(const char *path, const struct snapshot_entry *entry, struct error *err)
{
	SCOPED_FREE char *target = xstrndup(entry->bytes, entry->length);

	if (symlink(target, path) < 0)
		return error_set(err, "cannot create '%s': %s", path, strerror(errno));
	if (target[0] == '/' && !file_exists(target))
		return error_set(err,
				 "'%s' in the program's directory is a symbolic link to '%s', "
				 "which does not exist on this host; copy the target to the "
				 "host, or add '%s' to .gitignore",
				 entry->name, target, entry->name);
	return 0;
}

/* Python reuses a compiled module if the source has the same size and time in whole seconds. */
static void distinguish_time(int fd, const char *replaced)
{
	struct stat was, is;

	if (stat(replaced, &was) == 0 && fstat(fd, &is) == 0 && is.st_mtime <= was.st_mtime)
		futimens(fd, (const struct timespec[]){ { .tv_nsec = UTIME_OMIT },
							{ .tv_sec = was.st_mtime + 1 } });
}

static int make_file(const char *temporary, const char *path, const struct snapshot_entry *entry,
		     struct error *err)
{
	int fd = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
		      entry->kind == SNAPSHOT_PROGRAM ? 0700 : 0600);
	int status = 0;

	if (fd < 0 || file_write_all(fd, entry->bytes, entry->length) < 0)
		status = error_set(err, "cannot write '%s': %s", path, strerror(errno));
	else
		distinguish_time(fd, path);
	file_close(&fd);
	return status;
}

static int write_entry(const struct update *update, const char *path,
		       const struct snapshot_entry *entry, struct error *err)
{
	SCOPED_FREE char *temporary = temporary_path(update);
	int status;

	unlink(temporary);
	status = entry->kind == SNAPSHOT_LINK ? make_link(temporary, entry, err)
					      : make_file(temporary, path, entry, err);
	if (status == 0)
		status = move_into_place(temporary, path, err);
	unlink(temporary);
	return status;
}

/* Hashes the content of a file, or the target of a symbolic link. "": it is neither. */
static void digest_entry(char digest[DIGEST_HEX], const char *path)
{
	char target[4096];
	ssize_t length = readlink(path, target, sizeof(target));
	struct error ignored;
	uint64_t bytes;

	if (length >= 0)
		digest_bytes(digest, target, (size_t)length);
	else if (file_size(&bytes, path, &ignored) < 0 || digest_file(digest, path, &ignored) < 0)
		digest[0] = '\0';
}

static int install(struct update *update, const struct snapshot_entry *entry, struct error *err)
{
	const char *installed = checksums_find(&update->before, entry->name);
	char *path = path_join(update->copy, entry->name), sent[DIGEST_HEX], found[DIGEST_HEX];
	struct stat about;
	int status = 0;

	digest_bytes(sent, entry->bytes, entry->length);
	digest_entry(found, path);
	if (strcmp(found, sent) != 0) {
		if (lstat(path, &about) < 0 || snapshot_is_source(entry->name) ||
		    (installed && strcmp(found, installed) == 0))
			status = write_entry(update, path, entry, err);
		else if (!installed || strcmp(sent, installed) != 0)
			log_warn("not replacing '%s' with your newer version, because the training "
				 "program modified this host's copy",
				 path);
	}
	checksums_add(&update->after, entry->name, sent);
	free(path);
	return status;
}

/* Installs the entries of a part. */
static int install_part(struct update *update, const struct buf *part, struct error *err)
{
	struct wire wire = wire_reader(part->data, part->length);
	struct snapshot_entry entry;
	int status = 0;

	while (status == 0 && (status = snapshot_next(&wire, &entry, err)) > 0) {
		status = install(update, &entry, err);
		free(entry.name);
	}
	return status;
}

/* `name` is "" for a part. A large file arrives by itself, without its mode. */
static int install_sent(struct update *update, const char *name, const char *digest,
			struct error *err)
{
	SCOPED_FREE char *cached = xasprintf("%s/data/%s", update->plan->cache_dir, digest);
	struct snapshot_entry entry = { .kind = SNAPSHOT_PROGRAM };
	SCOPED_BUF struct buf content = { 0 };
	int status;

	if (cache_check(cached, digest, err) < 0 ||
	    file_read(&content, cached, SIZE_MAX / 2, err) < 0)
		return -1;
	if (!*name)
		return install_part(update, &content, err);
	entry.name = xstrdup(name);
	entry.bytes = content.data;
	entry.length = content.length;
	status = install(update, &entry, err);
	free(entry.name);
	return status;
}

/* Removes the files that are no longer sent, unless the program has changed them. */
static void remove_obsolete(const struct update *update)
{
	for (size_t i = 0; i < update->before.count; i++) {
		const struct checksum *installed = &update->before.entries[i];
		char *path = path_join(update->copy, installed->name), found[DIGEST_HEX];

		if (!checksums_find(&update->after, installed->name)) {
			digest_entry(found, path);
			if (strcmp(found, installed->digest) == 0)
				unlink(path);
		}
		free(path);
	}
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

static int install_all(struct update *update, const char *directory, const char *list_path,
		       struct error *err)
{
	const struct control_plan *plan = update->plan;
	SCOPED_FREE char *temporary = temporary_path(update);

	for (uint32_t i = 0; i < plan->files; i++) {
		const char *name = name_within(directory, plan->paths[i]);

		if (name && install_sent(update, name, plan->digests[i], err) < 0)
			return -1;
	}
	if (checksums_write(&update->after, temporary, err) < 0)
		return -1;
	remove_obsolete(update);
	return move_into_place(temporary, list_path, err);
}

/* Identifies this start of the run and its files, so that only its first worker updates the copy.
 */
static void digest_start(char digest[DIGEST_HEX], const struct control_plan *plan)
{
	struct digest *all = digest_begin();

	digest_add(all, &plan->run, sizeof(plan->run));
	for (uint32_t i = 0; i < plan->files; i++)
		digest_add(all, plan->digests[i], strlen(plan->digests[i]));
	digest_end(all, digest);
}

static int update_locked(struct update *update, const char *directory, struct error *err)
{
	SCOPED_FREE char *list_path = path_join(update->copy, INSTALLED);
	char start[DIGEST_HEX];
	const char *latest;

	if (owned_create(update->copy, "work", err) < 0 ||
	    (file_exists(list_path) && checksums_read(&update->before, list_path, err) < 0))
		return -1;
	digest_start(start, update->plan);
	checksums_add(&update->after, START, start);
	latest = checksums_find(&update->before, START);
	if (latest && strcmp(latest, start) == 0)
		return 0;
	return install_all(update, directory, list_path, err);
}

/* A new copy is absent, or has nothing but restored outputs. */
static bool is_new(const char *copy)
{
	SCOPED_FREE char *mark = path_join(copy, RESTORED);

	return !file_exists(copy) || unlink(mark) == 0;
}

/* Gives the lock the time at which the copy was created: later files count as the program's. */
char *work_copy_update(const struct control_plan *plan, const char *directory, struct error *err)
{
	SCOPED_FREE char *work = path_join(plan->cache_dir, "work");
	SCOPED_FREE char *copy = path_join(work, plan->work);
	SCOPED_FREE char *lock_path = xasprintf("%s.lock", copy);
	struct update update = { .plan = plan, .copy = copy };
	bool lost_lock = file_exists(copy) && !file_exists(lock_path);
	bool created;
	int lock, status;

	if (dir_make(work, err) < 0)
		return NULL;
	lock = open(lock_path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (lock < 0) {
		error_set(err, "cannot write '%s': %s", lock_path, strerror(errno));
		return NULL;
	}
	flock(lock, LOCK_EX);
	created = is_new(copy);
	if (lost_lock) /* any file may be the program's */
		futimens(lock, (const struct timespec[2]){ { 0 }, { 0 } });
	status = update_locked(&update, directory, err);
	if (created)
		futimens(lock, NULL);
	close(lock);
	checksums_release(&update.before);
	checksums_release(&update.after);
	return status < 0 ? NULL : TAKE(copy);
}

int work_copy_create(const char *copy, struct error *err)
{
	SCOPED_FREE char *work = path_parent(copy);
	SCOPED_FREE char *mark = path_join(copy, RESTORED);

	if (file_exists(copy))
		return 0;
	if (dir_make(work, err) < 0 || owned_create(copy, "work", err) < 0)
		return -1;
	return file_write_unsynced(mark, "", 0, err);
}

void work_copy_omit_installed(struct output_files *files, const char *copy)
{
	SCOPED_FREE char *list_path = path_join(copy, INSTALLED);
	struct checksums installed = { 0 };
	struct error ignored;
	size_t kept = 0;

	checksums_read(&installed, list_path, &ignored);
	for (size_t i = 0; i < files->count; i++) {
		const char *sent = checksums_find(&installed, files->entries[i].name);
		char *path = path_join(copy, files->entries[i].name), found[DIGEST_HEX];

		if (sent && !(files->entries[i].flags & OUTPUT_LINK))
			digest_entry(found, path);
		else
			found[0] = '\0';
		if (sent && strcmp(found, sent) == 0)
			free(files->entries[i].name);
		else
			files->entries[kept++] = files->entries[i];
		free(path);
	}
	files->count = kept;
	checksums_release(&installed);
}

int work_copy_map(const struct control_plan *plan, struct job *job, struct error *err)
{
	char *directory, *copy;

	if (!plan->cache_dir[0]) {
		job->snapshot = plan->work[0] ? plan->work : NULL;
		return 0;
	}
	directory = job_directory(job);
	if (!directory)
		return 0;
	copy = work_copy_update(plan, directory, err);
	free(directory);
	if (!copy)
		return -1;
	job_set_directory(job, copy);
	free(copy);
	return 0;
}
