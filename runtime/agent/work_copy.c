/* A host's copy of the directory of a run's program, which is the program's working directory. */
#define _DEFAULT_SOURCE /* flock, strsep */
#include "runtime/agent/work_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/sendfile.h>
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
/* Until an update has finished, has a line "DIGEST NAME" for each file that it began to install. */
#define JOURNAL ".dstrain-installing"

enum {
	DATED_BYTES = 1 << 20,	/* larger files, like all inputs, are compared by snapshot_time */
	HASHED_BYTES = 1 << 30, /* earlier releases installed smaller files without that time */
	COPIED_BYTES = 1 << 30, /* of large inputs; the others become hard links into the cache */
};

struct update {
	const struct control_plan *plan;
	const char *copy;
	struct checksums before, after;
	uint64_t copied;
	int journal;
};

/* A file to install. */
struct sent {
	struct snapshot_entry entry;
	char digest[DIGEST_HEX];
	bool is_input;
	const char *cached; /* has the bytes of a large input; or NULL */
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
				 "which does not exist on this host; add '%s' to the recipe key "
				 "inputs to send its files, or to .dstrainignore",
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

static int fill(int fd, const struct sent *sent)
{
	int from = sent->cached ? open(sent->cached, O_RDONLY | O_CLOEXEC) : -1;
	ssize_t copied = from < 0 ? -1 : ioctl(fd, FICLONE, from) != 0;

	if (!sent->cached)
		return file_write_all(fd, sent->entry.bytes, sent->entry.length);
	while (copied > 0)
		copied = sendfile(fd, from, NULL, COPIED_BYTES);
	file_close(&from);
	return (int)copied;
}

static int make_file(const char *temporary, const char *path, const struct sent *sent,
		     struct error *err)
{
	int fd = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	unsigned mode = sent->entry.kind == SNAPSHOT_PROGRAM ? 0777 : 0666;
	int status = 0;

	if (fd >= 0)
		fchmod(fd, file_user_mode(mode) | (mode & 0700));
	if (fd < 0 || fill(fd, sent) < 0)
		status = error_set(err, "cannot write '%s': %s", path, strerror(errno));
	else if (sent->is_input || sent->entry.length >= DATED_BYTES)
		futimens(fd,
			 (const struct timespec[]){ { .tv_nsec = UTIME_OMIT },
						    { .tv_sec = snapshot_time(sent->digest) } });
	else
		distinguish_time(fd, path);
	file_close(&fd);
	return status;
}

/* A write through a hard link changes the cached file's time, so the next run replaces the file. */
static bool share(struct update *update, const struct sent *sent, const char *temporary)
{
	if (update->copied + sent->entry.length > COPIED_BYTES)
		return link(sent->cached, temporary) == 0;
	update->copied += sent->entry.length;
	return false;
}

static int write_entry(struct update *update, const char *path, const struct sent *sent,
		       struct error *err)
{
	SCOPED_FREE char *temporary = temporary_path(update);
	/* The newline comes first, to end a line that a full disk has cut short. */
	SCOPED_FREE char *line = xasprintf("\n%s %s", sent->digest, sent->entry.name);
	int status = 0;

	/* ESTALE: another host has finished the same update, and removed the journal. */
	if (file_write_all(update->journal, line, strlen(line)) < 0 && errno != ESTALE)
		return error_set(err, "cannot write '%s': %s", path, strerror(errno));
	unlink(temporary);
	if (sent->entry.kind == SNAPSHOT_LINK)
		status = make_link(temporary, &sent->entry, err);
	else if (!sent->cached || !share(update, sent, temporary))
		status = make_file(temporary, path, sent, err);
	if (status == 0)
		status = move_into_place(temporary, path, err);
	unlink(temporary);
	return status;
}

/* True if a file, or the target of a symbolic link, is as it was installed with this digest. */
static bool is_unchanged(const char *path, const char *digest)
{
	char target[4096], found[DIGEST_HEX] = "";
	struct stat about;
	ssize_t length;

	if (!digest || lstat(path, &about) < 0)
		return false;
	if (S_ISREG(about.st_mode) && about.st_mtime == snapshot_time(digest))
		return true;
	if (S_ISREG(about.st_mode) && about.st_size < HASHED_BYTES)
		digest_file(found, path, IGNORE_ERROR);
	else if ((length = readlink(path, target, sizeof(target))) >= 0)
		digest_bytes(found, target, (size_t)length);
	return strcmp(found, digest) == 0;
}

/* Adds the files that unfinished updates have put in place. */
static int read_journal(struct checksums *list, const char *copy, struct error *err)
{
	SCOPED_FREE char *journal = path_join(copy, JOURNAL);
	SCOPED_BUF struct buf text = { 0 };
	char *rest;

	if (file_exists(journal) && file_read(&text, journal, SIZE_MAX / 2, err) < 0)
		return file_exists(journal) ? -1 : 0;
	rest = text.data;
	for (char *name; (name = strsep(&rest, "\n"));) {
		const char *digest = strsep(&name, " ");
		SCOPED_FREE char *path = name ? path_join(copy, name) : NULL;

		if (path && strlen(digest) == DIGEST_HEX - 1 && is_unchanged(path, digest))
			checksums_add(list, name, digest);
	}
	checksums_sort(list);
	return 0;
}

/* Needs no lock: an update replaces INSTALLED before it removes the journal, which is read first.
 */
static int read_installed(struct checksums *out, const char *copy, struct error *err)
{
	SCOPED_FREE char *list_path = path_join(copy, INSTALLED);
	SCOPED(checksums_release) struct checksums older = { 0 }, newer = { 0 };

	if (read_journal(&newer, copy, err) < 0 ||
	    (file_exists(list_path) && checksums_read(&older, list_path, err) < 0))
		return -1;
	for (size_t i = 0; i < older.count; i++)
		if (!checksums_find(&newer, older.entries[i].name))
			checksums_add(out, older.entries[i].name, older.entries[i].digest);
	for (size_t i = 0; i < newer.count; i++)
		checksums_add(out, newer.entries[i].name, newer.entries[i].digest);
	checksums_sort(out);
	return 0;
}

/* In a new copy, existing files are restored outputs. */
static int install(struct update *update, const struct sent *sent, struct error *err)
{
	const char *name = sent->entry.name, *installed = checksums_find(&update->before, name);
	SCOPED_FREE char *path = path_join(update->copy, name);
	struct stat about;

	checksums_add(&update->after, name, sent->digest);
	if (is_unchanged(path, sent->digest))
		return 0;
	if (lstat(path, &about) < 0 || snapshot_is_source(name) || is_unchanged(path, installed))
		return write_entry(update, path, sent, err);
	if (installed ? strcmp(sent->digest, installed) != 0 : update->before.count > 0)
		log_warn("not replacing '%s' with your newer version, because the training "
			 "program modified this host's copy",
			 path);
	return 0;
}

/* Small inputs are not hashed again: the part's digest and the name identify each of them. */
static int install_part(struct update *update, const char *cached, bool is_input, struct error *err)
{
	SCOPED_BUF struct buf part = { 0 };
	int status = file_read(&part, cached, SIZE_MAX / 2, err);
	struct wire wire = wire_reader(part.data, part.length);
	struct sent sent = { .is_input = is_input };

	while (status == 0 && (status = snapshot_next(&wire, &sent.entry, err)) > 0) {
		SCOPED_FREE char *identity = path_join(path_base(cached), sent.entry.name);

		if (is_input)
			digest_bytes(sent.digest, identity, strlen(identity));
		else
			digest_bytes(sent.digest, sent.entry.bytes, sent.entry.length);
		status = install(update, &sent, err);
		free(sent.entry.name);
	}
	return status;
}

/* `name` is "" for a part. A large file arrives by itself, without its mode. */
static int install_input(struct update *update, char *name, const char *cached, struct error *err)
{
	struct sent sent = { .entry = { .name = name, .kind = SNAPSHOT_PROGRAM },
			     .is_input = true,
			     .cached = cached };
	struct stat about;

	snprintf(sent.digest, sizeof(sent.digest), "%s", path_base(cached));
	if (stat(cached, &about) < 0 || about.st_mtime != snapshot_time(sent.digest))
		return error_set(
			err,
			"cached input '%s' has been modified or removed; run again to upload it",
			cached);
	sent.entry.length = (size_t)about.st_size;
	return *name ? install(update, &sent, err) : install_part(update, cached, true, err);
}

/* Skips the plan's other files. */
static int install_sent(struct update *update, uint32_t i, const char *directory, struct error *err)
{
	const struct control_plan *plan = update->plan;
	SCOPED_FREE char *cached = xasprintf("%s/data/%s", plan->cache_dir, plan->digests[i]);

	if (strncmp(plan->paths[i], SNAPSHOT_INPUT, strlen(SNAPSHOT_INPUT)) == 0)
		return install_input(update, plan->paths[i] + strlen(SNAPSHOT_INPUT), cached, err);
	if (strcmp(plan->paths[i], directory) != 0)
		return 0;
	if (cache_check(cached, plan->digests[i], err) < 0)
		return -1;
	return install_part(update, cached, false, err);
}

/* Removes the files that are no longer sent, unless the program has changed them. */
static void remove_obsolete(const struct update *update)
{
	for (size_t i = 0; i < update->before.count; i++) {
		const struct checksum *installed = &update->before.entries[i];
		SCOPED_FREE char *path = path_join(update->copy, installed->name);

		if (!checksums_find(&update->after, installed->name) &&
		    is_unchanged(path, installed->digest))
			unlink(path);
	}
}

static int install_all(struct update *update, const char *directory, struct error *err)
{
	SCOPED_FREE char *temporary = temporary_path(update);
	SCOPED_FREE char *list_path = path_join(update->copy, INSTALLED);

	for (uint32_t i = 0; i < update->plan->files; i++)
		if (install_sent(update, i, directory, err) < 0)
			return -1;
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
	SCOPED_FREE char *journal = path_join(update->copy, JOURNAL);
	char start[DIGEST_HEX];
	const char *latest;
	int status;

	if (owned_create(update->copy, "work", err) < 0 ||
	    read_installed(&update->before, update->copy, err) < 0)
		return -1;
	digest_start(start, update->plan);
	checksums_add(&update->after, START, start);
	latest = checksums_find(&update->before, START);
	if (latest && strcmp(latest, start) == 0)
		return 0;
	update->journal = open(journal, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
	if (update->journal < 0)
		return error_set(err, "cannot write '%s': %s", journal, strerror(errno));
	status = install_all(update, directory, err);
	file_close(&update->journal);
	if (status == 0)
		unlink(journal);
	return status;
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

int work_copy_omit_installed(struct output_files *files, const char *copy, struct error *err)
{
	SCOPED(checksums_release) struct checksums installed = { 0 };
	size_t kept = 0;

	if (read_installed(&installed, copy, err) < 0)
		return -1;
	for (size_t i = 0; i < files->count; i++) {
		const char *sent = checksums_find(&installed, files->entries[i].name);
		SCOPED_FREE char *path = path_join(copy, files->entries[i].name);

		if (is_unchanged(path, sent))
			free(files->entries[i].name);
		else
			files->entries[kept++] = files->entries[i];
	}
	files->count = kept;
	return 0;
}

/* A path may follow an option, a key or a separator, as in data.dirs=[/a,/b]. Caller frees. */
static char *map_word(const char *word, const struct buf *paths, const char *copy)
{
	struct buf mapped = { 0 };

	for (const char *at = word; *at;) {
		bool starts = at == word || strchr("=,:[{(<> \t\n'\"", at[-1]);
		SCOPED_FREE char *name = starts ? snapshot_map_path(paths, at, &at) : NULL;

		if (name)
			buf_addf(&mapped, "%s%s%s", copy, *name ? "/" : "", name);
		else
			buf_add(&mapped, at++, 1);
	}
	return buf_take(&mapped);
}

static int map_command(struct opt_texts *command, const char *copy, struct error *err)
{
	SCOPED_FREE char *path = path_join(copy, SNAPSHOT_PATHS);
	SCOPED_BUF struct buf paths = { 0 };

	if (file_exists(path) && file_read(&paths, path, SIZE_MAX / 2, err) < 0)
		return -1;
	for (size_t i = 0; i < command->count; i++) {
		char *mapped = map_word(command->values[i], &paths, copy);

		free(command->values[i]);
		command->values[i] = mapped;
	}
	return 0;
}

int work_copy_map(const struct control_plan *plan, struct job *job, struct error *err)
{
	SCOPED_FREE char *directory = NULL, *copy = NULL;

	if (!plan->cache_dir[0]) {
		job->snapshot = plan->work[0] ? plan->work : NULL;
		return 0;
	}
	directory = job_directory(job);
	if (!directory)
		return 0;
	copy = work_copy_update(plan, directory, err);
	if (!copy)
		return -1;
	job_set_directory(job, copy);
	return map_command(&job->launch.command, copy, err);
}
