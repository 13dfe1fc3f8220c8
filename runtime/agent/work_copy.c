/* A host's copy of the directory of a run's program, which is the program's working directory.
 * Nothing stops root from writing through a hard link, so the cache lends each input to one copy at
 * a time, and checks it before the next use. */
#define _DEFAULT_SOURCE /* flock, strsep */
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
#include "lib/protocol/control.h"
#include "lib/protocol/copy_time.h"
#include "lib/protocol/output_files.h"
#include "lib/system/checksums.h"
#include "lib/system/digest_cache.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/owned.h"
#include "runtime/agent/cache.h"
#include "runtime/agent/cache_lease.h"
#include "runtime/agent/input_links.h"
#include "runtime/job/job.h"

/* Lists the digests of the installed files. Its entry START identifies the latest update. */
#define INSTALLED ".dstrain-installed"
#define START	  "."
#define RESTORED  ".dstrain-restored" /* exists until the first update */
#define LEASED	  ".dstrain-leased"   /* a lease names this copy while it is in use */
/* Until an update has finished, has a line "DIGEST NAME" for each file that it began to install. */
#define JOURNAL ".dstrain-installing"
#define DAMAGED "cached input '%s' has been modified or removed; run again to upload it"

enum {
	DATED_BYTES = 1 << 20,	/* larger files, like all inputs, are compared by snapshot_time */
	HASHED_BYTES = 1 << 30, /* earlier releases installed smaller files without that time */
	COPIED_BYTES = 1 << 30, /* of large inputs that another copy has; the rest are shared */
	SPARE_BYTES = 1 << 20,	/* smaller parts stay in the cache after unpacking */
	NANO = 1000000000,
};

struct update {
	const struct control_plan *plan;
	const char *copy;
	struct checksums before, after;
	struct buf index; /* of the current part */
	uint64_t copied;
	int journal;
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

/* A small source gets a recent time, whose nanoseconds stand for its digest. Python reuses a
 * compiled module if the source has the same size and time in whole seconds. */
static void set_time(const char *path, const char *replaced, const struct sent_file *sent)
{
	struct timespec time = { .tv_sec = snapshot_time(sent->digest) };
	struct stat about;

	if (!sent->cached && sent->entry.length < DATED_BYTES && stat(path, &about) == 0) {
		time = (struct timespec){ about.st_mtime - 1, time.tv_sec % NANO + 1 };
		if (stat(replaced, &about) == 0 && time.tv_sec <= about.st_mtime)
			time.tv_sec = about.st_mtime + 1;
	}
	copy_time_set(path, time.tv_sec * COPY_TIME_SECOND + time.tv_nsec);
}

static int fill(int fd, const struct sent_file *sent)
{
	SCOPED(file_close)
	int from = sent->entry.bytes ? -1 : open(sent->cached, O_RDONLY | O_CLOEXEC);

	if (sent->entry.bytes)
		return file_write_all(fd, sent->entry.bytes, sent->entry.length);
	return from < 0 ? -1 : file_copy(fd, from);
}

static int make_file(const char *temporary, const char *path, const struct sent_file *sent,
		     struct error *err)
{
	SCOPED(file_close) int fd = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

	if (fd < 0 || fill(fd, sent) < 0)
		return error_set(err, "cannot write '%s': %s", path, strerror(errno));
	file_close(&fd); /* a network file system may write only now */
	set_time(temporary, path, sent);
	return 0;
}

/* The count of links decides between runs that borrow a file at the same moment. */
static bool borrow(const struct sent_file *sent, const char *path, struct stat *about)
{
	if (about->st_nlink > 1 || link(sent->cached, path) < 0)
		return false;
	if (cache_has_input(sent, about) && about->st_nlink == 2)
		return true;
	unlink(path);
	return false;
}

static bool share(struct update *update, const struct sent_file *sent, const char *temporary)
{
	if (!sent->is_large || (update->copied += sent->entry.length) <= COPIED_BYTES)
		return false;
	if (update->copied - sent->entry.length <= COPIED_BYTES)
		log_warn("other runs on this host share large inputs such as '%s'; do not modify "
			 "them",
			 sent->entry.name);
	return link(sent->cached, temporary) == 0;
}

/* The check is repeated, because another run may write to the file while it is being copied. */
static int make_input(struct update *update, const char *temporary, const char *path,
		      const struct sent_file *sent, struct error *err)
{
	struct stat before, after;

	if (cache_has_input(sent, &before)) {
		bool is_linked =
			!(before.st_mode & CACHE_WRITTEN) &&
			(borrow(sent, temporary, &before) || share(update, sent, temporary));

		if (!is_linked && make_file(temporary, path, sent, err) < 0)
			return -1;
		if (cache_has_input(sent, &after) && after.st_ino == before.st_ino)
			return 0;
		unlink(temporary);
	}
	if (!sent->entry.bytes)
		return error_set(err, DAMAGED, sent->entry.name);
	if (make_file(temporary, path, sent, err) < 0)
		return -1;
	unlink(sent->cached);
	if (link(temporary, sent->cached) < 0)
		log_debug("cannot cache '%s': %s", path, strerror(errno));
	return 0;
}

static int write_entry(struct update *update, const char *path, const struct sent_file *sent,
		       struct error *err)
{
	SCOPED_FREE char *temporary = temporary_path(update);
	/* The newline comes first, to end a line that a full disk has cut short. */
	SCOPED_FREE char *line = xasprintf("\n%s %s", sent->digest, sent->entry.name);
	unsigned mode = sent->entry.kind == SNAPSHOT_PROGRAM ? file_user_mode(0777) | 0700
							     : file_user_mode(0666) | 0600;
	struct stat about;
	int status;

	/* ESTALE: another host has finished the same update, and removed the journal. */
	if (file_write_all(update->journal, line, strlen(line)) < 0 && errno != ESTALE)
		return error_set(err, "cannot write '%s': %s", path, strerror(errno));
	if (cache_has_input(sent, &about) && about.st_mode == (S_IFREG | mode) &&
	    borrow(sent, path, &about))
		return 0;
	unlink(temporary);
	if (sent->entry.kind == SNAPSHOT_LINK)
		status = make_link(temporary, &sent->entry, err);
	else if (sent->cached)
		status = make_input(update, temporary, path, sent, err);
	else
		status = make_file(temporary, path, sent, err);
	if (sent->entry.kind != SNAPSHOT_LINK)
		chmod(temporary, mode);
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
	if (S_ISREG(about.st_mode) && cache_is_dated(&about, digest))
		return true;
	if (S_ISREG(about.st_mode) && about.st_size < HASHED_BYTES)
		digest_cached(found, &(struct file_stamp){ 0 }, path, IGNORE_ERROR);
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

/* Needs no lock: an update replaces INSTALLED before removing the journal, which is read first. */
static int read_installed(struct checksums *out, const char *copy, struct error *err)
{
	SCOPED_FREE char *list_path = path_join(copy, INSTALLED);
	SCOPED(checksums_release) struct checksums older = { 0 }, newer = { 0 };

	if (read_journal(&newer, copy, err) < 0 ||
	    (file_exists(list_path) &&
	     checksums_read(newer.count ? &older : out, list_path, err) < 0))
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
static int install(void *arg, const struct sent_file *sent, struct error *err)
{
	struct update *update = arg;
	const char *name = sent->entry.name, *installed = checksums_find(&update->before, name);
	SCOPED_FREE char *path = path_join(update->copy, name);
	bool exists = lstat(path, &(struct stat){ 0 }) == 0;

	snapshot_put_head(&update->index, &sent->entry);
	checksums_add(&update->after, name, sent->digest);
	if (exists && is_unchanged(path, sent->digest))
		return 0;
	if (!exists || snapshot_is_source(name) || is_unchanged(path, installed))
		return write_entry(update, path, sent, err);
	if (installed ? strcmp(sent->digest, installed) != 0 : update->before.count > 0)
		log_warn("not replacing '%s' with your newer version, because the training "
			 "program modified this host's copy",
			 path);
	return 0;
}

static int install_source(void *arg, const struct sent_file *file, struct error *err)
{
	struct update *update = arg;
	struct sent_file sent = { .entry = file->entry };
	SCOPED_FREE char *path = path_join(update->copy, sent.entry.name);

	if (sent.entry.kind == SNAPSHOT_FOLDER) {
		dir_make(path, IGNORE_ERROR); /* the program may have put a file there */
		return 0;
	}
	if (update->before.count) /* the user may have replaced a directory */
		rmdir(path);
	digest_bytes(sent.digest, sent.entry.bytes, sent.entry.length);
	return install(update, &sent, err);
}

/* Afterwards replaces the part with its index, so that the data take their space only once. */
static int install_part(struct update *update, struct sent_file part, mode_t mode,
			struct error *err)
{
	SCOPED_FREE char *folder = cache_folder_of(part.cached),
			 *temporary = temporary_path(update);
	size_t bytes = part.entry.length;

	buf_addf(&update->index, CACHE_INDEX);
	if (dir_make(folder, err) < 0 || owned_create(folder, "inputs", err) < 0 ||
	    cache_visit(part.cached, install, update, err) < 0)
		return -1;
	part.entry.bytes = update->index.data;
	part.entry.length = update->index.length;
	if (!(mode & CACHE_WRITTEN) && bytes >= part.entry.length + SPARE_BYTES &&
	    cache_repack(part.cached, bytes, -1) &&
	    make_file(temporary, part.cached, &part, err) == 0)
		rename(temporary, part.cached);
	return 0;
}

/* `name` is "" for a part. A large file arrives by itself, without its mode. */
static int install_input(struct update *update, char *name, const char *cached, struct error *err)
{
	struct sent_file sent = { { name, SNAPSHOT_PROGRAM }, .cached = cached, .is_large = true };
	struct stat about;

	snprintf(sent.digest, sizeof(sent.digest), "%s", path_base(cached));
	if (stat(cached, &about) < 0 || !cache_is_dated(&about, sent.digest))
		return error_set(err, DAMAGED, cached);
	sent.entry.length = (size_t)about.st_size;
	update->index.length = 0;
	return *name ? install(update, &sent, err) : install_part(update, sent, about.st_mode, err);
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
	return cache_visit(cached, install_source, update, err);
}

/* Removes the unchanged files that are no longer sent and have at least this number of links. */
static void remove_obsolete(const struct update *update, nlink_t links)
{
	for (size_t i = 0; i < update->before.count; i++) {
		const struct checksum *installed = &update->before.entries[i];
		SCOPED_FREE char *path = path_join(update->copy, installed->name);
		struct stat about;

		if (!checksums_find(&update->after, installed->name) && lstat(path, &about) == 0 &&
		    about.st_nlink >= links && is_unchanged(path, installed->digest))
			unlink(path);
	}
}

/* Takes the inputs back from a copy that no worker uses. Its next update installs them again. */
static void recall(const char *cache, const char *id)
{
	SCOPED_FREE char *copy = xasprintf("%s/work/%s", cache, id);
	SCOPED_FREE char *lock_path = xasprintf("%s.lock", copy), *mark = path_join(copy, LEASED);
	int lock = file_exists(mark) ? open(lock_path, O_WRONLY | O_CLOEXEC) : -1;
	struct update idle = { .copy = copy };

	if (flock(lock, LOCK_EX | LOCK_NB) == 0 && !cache_lease_covers(cache, id) &&
	    read_installed(&idle.before, copy, IGNORE_ERROR) == 0 && unlink(mark) == 0)
		remove_obsolete(&idle, 2);
	checksums_release(&idle.before);
	file_close(&lock);
}

static int install_all(struct update *update, const char *directory, struct error *err)
{
	SCOPED_FREE char *temporary = temporary_path(update);
	SCOPED_FREE char *list_path = path_join(update->copy, INSTALLED);
	SCOPED_FREE char *work = path_parent(update->copy);
	SCOPED_DIR DIR *copies = opendir(work);

	for (const struct dirent *entry; copies && (entry = readdir(copies));)
		recall(update->plan->cache_dir, entry->d_name);
	for (uint32_t i = 0; i < update->plan->files; i++)
		if (install_sent(update, i, directory, err) < 0)
			return -1;
	if (checksums_write(&update->after, temporary, err) < 0)
		return -1;
	remove_obsolete(update, 1);
	return move_into_place(temporary, list_path, err);
}

/* If files cannot be backdated, a write in the clock tick of their installation would go unnoticed.
 */
static void settle_times(const char *journal, const char *digest)
{
	struct file_stamp stamp;

	if (copy_time_set(journal, snapshot_time(digest) * COPY_TIME_SECOND) > 0 &&
	    file_stamp_read(&stamp, journal, IGNORE_ERROR) == 0)
		file_stamp_settle(&stamp);
}

/* Identifies this start of the run and its files, so only its first worker updates the copy. */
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
	SCOPED_FREE char *mark = path_join(update->copy, LEASED);
	bool is_leased = cache_lease_covers(update->plan->cache_dir, update->plan->work);
	char start[DIGEST_HEX];
	const char *latest;
	int status;

	if (owned_create(update->copy, "work", err) < 0 ||
	    read_installed(&update->before, update->copy, err) < 0)
		return -1;
	digest_start(start, update->plan);
	checksums_add(&update->after, START, start);
	latest = checksums_find(&update->before, START);
	if (latest && strcmp(latest, start) == 0 && file_exists(mark) == is_leased &&
	    !file_exists(journal))
		return 0;
	update->journal = open(journal, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
	if (update->journal < 0)
		return error_set(err, "cannot write '%s': %s", journal, strerror(errno));
	unlink(mark);
	if (is_leased)
		file_write_unsynced(mark, "", 0, IGNORE_ERROR);
	status = install_all(update, directory, err);
	file_close(&update->journal);
	settle_times(journal, start);
	if (status == 0)
		unlink(journal);
	return status;
}

/* Gives the lock the time at which the copy was created: later files count as the program's. */
char *work_copy_update(const struct control_plan *plan, const char *directory, struct error *err)
{
	SCOPED_FREE char *work = path_join(plan->cache_dir, "work");
	SCOPED_FREE char *copy = path_join(work, plan->work);
	SCOPED_FREE char *lock_path = xasprintf("%s.lock", copy);
	SCOPED_FREE char *restored = path_join(copy, RESTORED);
	struct update update = { .plan = plan, .copy = copy };
	bool lost_lock = file_exists(copy) && !file_exists(lock_path);
	bool created; /* the copy is absent, or has nothing but restored outputs */
	int lock, status;

	if (dir_make(work, err) < 0)
		return NULL;
	lock = open(lock_path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (lock < 0) {
		error_set(err, "cannot write '%s': %s", lock_path, strerror(errno));
		return NULL;
	}
	cache_lease_add(plan->work);
	flock(lock, LOCK_EX);
	created = !file_exists(copy) || unlink(restored) == 0;
	if (lost_lock) /* any file may be the program's */
		futimens(lock, (const struct timespec[2]){ { 0 }, { 0 } });
	status = update_locked(&update, directory, err);
	if (created)
		futimens(lock, NULL);
	close(lock);
	checksums_release(&update.before);
	checksums_release(&update.after);
	buf_release(&update.index);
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

/* An output stays even if the user has since uploaded the same file, or it would seem removed. */
int work_copy_omit_installed(struct output_files *files, const char *copy,
			     const struct output_files *outputs, struct error *err)
{
	SCOPED(checksums_release) struct checksums installed = { 0 };

	if (read_installed(&installed, copy, err) < 0)
		return -1;
	for (size_t i = 0; i < files->count; i++) {
		struct output_file *file = &files->entries[i];
		const char *sent = checksums_find(&installed, file->name);
		SCOPED_FREE char *path = path_join(copy, file->name);
		uint64_t time = sent ? snapshot_time(sent) : 0, ns = file->modified_ns;
		bool is_dated = ns / NANO == time || ns % NANO == time % NANO + 1; /* by set_time */

		if (sent && !output_file_same(file, output_files_find(outputs, file->name)) &&
		    (is_dated || is_unchanged(path, sent)))
			file->flags |= OUTPUT_GONE;
	}
	output_files_omit(files, OUTPUT_GONE);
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

static int map_inputs(struct opt_texts *command, const char *copy, const char *cache,
		      struct buf *warning, struct error *err)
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
	input_links_make(&paths, copy, cache, warning);
	return 0;
}

int work_copy_map(const struct control_plan *plan, struct job *job, struct buf *warning,
		  struct error *err)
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
	return map_inputs(&job->launch.command, copy, plan->cache_dir, warning, err);
}
