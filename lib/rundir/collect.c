/* Collects the ranks' files into checkpoints. */
#include "lib/rundir/collect.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "lib/base/draw.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/protocol/control.h"
#include "lib/rundir/checkpoint_removal.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/owned.h"

static char *step_dir(const char *dir, uint64_t step)
{
	return xasprintf("%s/step-%llu", dir, (unsigned long long)step);
}

static char *temporary_dir(const char *dir, uint64_t step)
{
	return xasprintf("%s/.step-%llu.tmp", dir, (unsigned long long)step);
}

static struct collect_pending *collect_find(struct collect *collect, uint64_t step)
{
	for (size_t i = 0; i < collect->pending_count; i++)
		if (collect->pending[i].step == step)
			return &collect->pending[i];
	return NULL;
}

static void pending_release(struct collect_pending *pending)
{
	for (size_t i = 0; i < pending->file_count; i++)
		free(pending->files[i].name);
	free(pending->files);
	free(pending->dir);
}

/* Marks a failure to write in `dir` as worth a retry, unless that is gone. Returns -1. */
static int allow_retry(const char *dir, struct error *err)
{
	if (access(dir, F_OK) == 0 || (errno != ENOENT && errno != ENOTDIR))
		err->kind = ERROR_WRITE;
	return -1;
}

static struct collect_pending *collect_begin(struct collect *collect, uint64_t step,
					     struct error *err)
{
	struct collect_pending *pending = collect_find(collect, step);
	SCOPED_FREE char *dir = NULL;

	if (pending)
		return pending;
	dir = temporary_dir(collect->dir, step);
	/* Creates no parents: a run directory that was removed is not created again. */
	if (checkpoint_remove(dir, err) < 0 || owned_create(dir, CHECKPOINT_KIND, err) < 0) {
		allow_retry(collect->dir, err);
		return NULL;
	}
	ARRAY_APPEND(collect->pending, collect->pending_count,
		     (struct collect_pending){ .step = step, .dir = TAKE(dir) });
	return &collect->pending[collect->pending_count - 1];
}

/* Estimates the missing bytes of a checkpoint: it is as large as the one before, or as the files
 * that have begun to arrive. */
static uint64_t bytes_left(const struct collect *collect, const struct collect_pending *pending)
{
	uint64_t bytes = 0, written = 0;

	for (size_t i = 0; i < pending->file_count; i++) {
		bytes += pending->files[i].size;
		written += pending->files[i].written;
	}
	if (bytes < collect->last_bytes)
		bytes = collect->last_bytes;
	return bytes - written;
}

/* Returns UINT64_MAX if the file system does not tell. */
static uint64_t free_bytes(const char *dir)
{
	struct statvfs disk;

	if (statvfs(dir, &disk) < 0 || disk.f_blocks == 0)
		return UINT64_MAX;
	return (uint64_t)disk.f_bavail * disk.f_frsize;
}

/* "step-500" -> 500; 0 for names that `to_name` does not give. */
static uint64_t step_of(const char *name, char *to_name(const char *dir, uint64_t step))
{
	const char *digits = strpbrk(name, "0123456789");
	unsigned long long step = 0;
	SCOPED_FREE char *path = NULL;

	if (!digits || sscanf(digits, "%llu", &step) != 1)
		return 0;
	path = to_name("", step);
	return strcmp(path + 1, name) == 0 ? step : 0;
}

/* Steps with a directory named by `to_name`, newest first; caller frees. */
static uint64_t *list_steps(const char *dir, char *to_name(const char *dir, uint64_t step),
			    size_t *count)
{
	SCOPED_DIR DIR *open = opendir(dir);
	uint64_t *steps = NULL;
	struct dirent *entry;

	*count = 0;
	while (open && (entry = readdir(open))) {
		uint64_t step = step_of(entry->d_name, to_name);
		SCOPED_FREE char *path = path_join(dir, entry->d_name);
		size_t at = *count;

		if (!step || checkpoint_is_pruned(path))
			continue;
		steps = xrealloc(steps, ++*count, sizeof(*steps));
		for (; at > 0 && steps[at - 1] < step; at--)
			steps[at] = steps[at - 1];
		steps[at] = step;
	}
	return steps;
}

/* Returns false if the directory is not proven to be a checkpoint of dstrain's, and stays. */
static bool prune_step(const struct collect *collect, uint64_t step)
{
	SCOPED_FREE char *dir = step_dir(collect->dir, step);
	SCOPED_FREE char *temporary = temporary_dir(collect->dir, step);
	bool owned = checkpoint_is_owned(dir);
	struct error err;

	if (owned && checkpoint_prune(dir, temporary, &err) != 0)
		log_warn("%s", err.text);
	else if (!owned && step > collect->reported_step)
		log_warn("not removing '%s': it is a symbolic link or has no valid manifest", dir);
	return owned;
}

/* Removes old checkpoints except the best once the new one is on disk. Later steps are damaged ones
 * of an earlier attempt, and do not count. */
static void prune(struct collect *collect)
{
	size_t count, kept = 0;
	SCOPED_FREE uint64_t *steps = list_steps(collect->dir, step_dir, &count);
	uint64_t reported = collect->reported_step;

	for (size_t i = 0; i < count; i++) {
		kept += steps[i] <= collect->last_step;
		if (kept > collect->keep && steps[i] != collect->likeness.best.step &&
		    !prune_step(collect, steps[i]) && steps[i] > reported)
			reported = steps[i];
	}
	collect->reported_step = reported;
}

/* Removes the oldest checkpoint that is neither the newest nor the best. */
static void make_room(const struct collect *collect)
{
	size_t count;
	SCOPED_FREE uint64_t *steps = list_steps(collect->dir, step_dir, &count);
	SCOPED_FREE char *dir = step_dir(collect->dir, collect->last_step);
	SCOPED(manifest_release) struct manifest newest = { 0 };

	if (manifest_parse(&newest, dir, IGNORE_ERROR) < 0)
		return;
	while (count-- > 0 && steps[count] < newest.step)
		if (steps[count] != newest.best.step && prune_step(collect, steps[count])) {
			log_warn("the disk is full; removed the checkpoint of step %llu",
				 (unsigned long long)steps[count]);
			return;
		}
}

static int refuse_write(const struct collect *collect, const struct collect_pending *pending,
			const char *path, int reason, struct error *err)
{
	uint64_t left = bytes_left(collect, pending), available = free_bytes(collect->dir);

	if (reason == ENOSPC && available < left)
		error_set(err,
			  "cannot write '%s': %s; the checkpoint needs %llu more bytes, but only "
			  "%llu are free",
			  path, strerror(reason), (unsigned long long)left,
			  (unsigned long long)available);
	else
		error_set(err, "cannot write '%s': %s", path, strerror(reason));
	if (reason == ENOSPC || reason == EDQUOT)
		make_room(collect);
	return reason == EFBIG ? -1 : allow_retry(pending->dir, err);
}

static struct collect_file *find_file(struct collect_pending *pending,
				      const struct control_chunk *chunk)
{
	struct collect_file *file;
	size_t i = 0;
	int order = 1;

	while (i < pending->file_count && (order = strcmp(pending->files[i].name, chunk->name)) < 0)
		i++;
	if (order == 0)
		return &pending->files[i];
	pending->files = xgrow(pending->files, pending->file_count, sizeof(*pending->files));
	file = &pending->files[i];
	memmove(file + 1, file, (pending->file_count++ - i) * sizeof(*file));
	*file = (struct collect_file){ .name = xstrdup(chunk->name), .size = chunk->size };
	return file;
}

/*
 * A file may arrive as millions of rows, too many to list. The sum of hash(end) - hash(start) over
 * its pieces telescopes to hash(size) - hash(0) only if they cover it exactly once.
 */
static uint64_t hash_bounds(uint64_t start, uint64_t end)
{
	const struct draw hash = { 0 };

	return draw_u64(&hash, end) - draw_u64(&hash, start);
}

/* Returns 0 or an errno. NFS reports a full disk only when the file is closed. */
static int write_chunk(const char *path, const struct control_chunk *chunk, bool syncs)
{
	size_t run = chunk->run ? chunk->run : chunk->length;
	int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600), reason = fd < 0 ? errno : 0;

	for (size_t i = 0; i * run < chunk->length && !reason; i++)
		if (lseek(fd, (off_t)(chunk->offset + i * chunk->stride), SEEK_SET) < 0 ||
		    file_write_all(fd, (const char *)chunk->bytes + i * run, run) < 0)
			reason = errno;
	if (syncs && !reason && fsync(fd) < 0)
		reason = errno;
	if (fd >= 0 && close(fd) < 0 && !reason)
		reason = errno;
	return reason;
}

/* Writes a chunk at its offset in the file. */
static int collect_put(struct collect *collect, struct collect_pending *pending,
		       const struct control_chunk *chunk, struct error *err)
{
	struct collect_file *file = find_file(pending, chunk);
	uint64_t written = file->written + chunk->length, ends = file->ends, at = chunk->offset;
	size_t run = chunk->run ? chunk->run : chunk->length;
	SCOPED_FREE char *path = NULL;
	int reason;

	if (chunk->is_stored && collect->store) {
		memcpy(file->digest, chunk->bytes, DIGEST_HEX);
		file->written = file->size;
		return 0;
	}
	for (size_t done = 0; done < chunk->length; done += run, at += chunk->stride)
		ends += hash_bounds(at, at + run);
	if (chunk->size != file->size || written > file->size ||
	    (written == file->size && ends != hash_bounds(0, file->size)))
		return error_set(
			err,
			"received inconsistent pieces of checkpoint file '%s' (protocol error)",
			chunk->name);
	path = path_join(pending->dir, chunk->name);
	reason = write_chunk(path, chunk, collect->syncs_chunks);
	if (reason)
		return refuse_write(collect, pending, path, reason, err);
	file->written = written;
	file->ends = ends;
	/* After a failed fsync, any earlier chunk may be lost. */
	if (written == file->size && file_sync(path, err) < 0) {
		log_warn("%s; discarding this checkpoint", err->text);
		pending->lost = collect->syncs_chunks = true;
	}
	return 0;
}

int collect_chunk(struct collect *collect, const struct control_chunk *chunk, struct error *err)
{
	struct collect_pending *pending = collect_begin(collect, chunk->step, err);

	return pending ? collect_put(collect, pending, chunk, err) : -1;
}

int collect_check_space(const struct collect *collect, uint64_t bytes, struct error *err)
{
	size_t count, most = collect->keep + 1; /* the oldest stays until the newest is complete */
	uint64_t available = free_bytes(collect->dir);
	struct units_text size = units_show_bytes((double)bytes);
	struct units_text room = units_show_bytes((double)available);

	free(list_steps(collect->dir, step_dir, &count));
	if (available < bytes)
		return error_set(
			err,
			"a checkpoint needs at least %s, but only %s is free in '%s'; free "
			"some disk space, or put the run directory on another disk",
			size.text, room.text, collect->dir);
	if (bytes && count + available / bytes < most)
		log_warn("the run may need space for %zu checkpoints of at least %s each, but only "
			 "%s is free in '%s'; free some disk space%s",
			 most, size.text, room.text, collect->dir,
			 collect->keep > 1 ? ", or lower checkpoint.keep" : "");
	return 0;
}

void collect_remove_stale(struct collect *collect)
{
	size_t count;
	SCOPED_FREE uint64_t *steps = list_steps(collect->dir, temporary_dir, &count);
	struct error err;

	for (size_t i = 0; i < count; i++) {
		SCOPED_FREE char *dir = temporary_dir(collect->dir, steps[i]);

		if (!collect_find(collect, steps[i]) && checkpoint_remove(dir, &err) < 0)
			log_warn("%s", err.text);
	}
}

static int collect_add_file(struct manifest *manifest, const struct collect_pending *pending,
			    size_t i, struct error *err)
{
	const char *name = pending->files[i].name;
	struct manifest_file stored = { .bytes = pending->files[i].size };

	if (pending->files[i].written < pending->files[i].size)
		return error_set(err, "checkpoint file '%s' is incomplete", name);
	if (!pending->files[i].digest[0])
		return manifest_add(manifest, pending->dir, name, err);
	stored.name = xstrdup(name);
	memcpy(stored.digest, pending->files[i].digest, DIGEST_HEX);
	manifest->files = xrealloc(manifest->files, manifest->file_count + 1, sizeof(stored));
	manifest->files[manifest->file_count++] = stored;
	return 0;
}

static int commit(struct collect *collect, struct collect_pending *pending, double elapsed_s,
		  struct error *err)
{
	struct manifest manifest = collect->likeness;
	SCOPED_FREE char *final = step_dir(collect->dir, pending->step);
	int status = 0;

	manifest.step = pending->step;
	manifest.elapsed_s = elapsed_s;
	for (size_t i = 0; i < pending->file_count && status == 0; i++)
		status = collect_add_file(&manifest, pending, i, err);
	if (status == 0 &&
	    (manifest_write(&manifest, pending->dir, err) < 0 ||
	     (collect->store ? collect->store(collect->store_arg, &manifest, pending->dir, err)
			     : checkpoint_install(&manifest, pending->dir, final, err)) < 0))
		status = allow_retry(pending->dir, err);
	if (status == 0 && file_sync(collect->dir, err) < 0)
		log_warn("%s", err->text);
	if (status == 0)
		collect->last_bytes = manifest_bytes(&manifest);
	manifest.decisions = NULL; /* borrowed */
	manifest_release(&manifest);
	return status;
}

int collect_end(struct collect *collect, uint64_t step, double elapsed_s, struct error *err)
{
	struct collect_pending *pending = collect_begin(collect, step, err);

	if (!pending)
		return -1;
	if (++pending->complete < (collect->ranks ? collect->ranks : collect->likeness.world))
		return 0;
	if (!pending->lost && commit(collect, pending, elapsed_s, err) < 0) {
		pending->complete--;
		if (free_bytes(collect->dir) == 0)
			make_room(collect);
		return error_prefix(err, "checkpoint of step %llu", (unsigned long long)step);
	}
	*(pending->lost ? &collect->lost_step : &collect->last_step) = step;
	pending_release(pending);
	*pending = collect->pending[--collect->pending_count];
	/* A checkpoint that is discarded, or still on the hosts, does not replace the best. */
	if (collect->last_step == step && !collect->store)
		prune(collect);
	collect_remove_stale(collect);
	return collect->last_step == step;
}

void collect_abandon(struct collect *collect)
{
	while (collect->pending_count > 0) {
		struct collect_pending *pending = &collect->pending[--collect->pending_count];

		checkpoint_remove(pending->dir, IGNORE_ERROR);
		pending_release(pending);
	}
}

void collect_release(struct collect *collect)
{
	collect_abandon(collect);
	free(collect->pending);
	free(collect->dir);
	manifest_release(&collect->likeness);
	*collect = (struct collect){ 0 };
}

static void add_found(struct collect_found **found, size_t *count, const char *dir,
		      char *to_name(const char *dir, uint64_t step))
{
	size_t steps_count;
	SCOPED_FREE uint64_t *steps = list_steps(dir, to_name, &steps_count);

	*found = xrealloc(*found, *count + steps_count, sizeof(**found));
	while (steps_count-- > 0) /* newest first before, oldest first after */
		(*found)[(*count)++] =
			(struct collect_found){ .step = steps[steps_count],
						.path = to_name(dir, steps[steps_count]),
						.unfinished = to_name == temporary_dir };
}

struct collect_found *collect_list(const char *dir, size_t *count)
{
	struct collect_found *found = NULL;

	*count = 0;
	add_found(&found, count, dir, step_dir);
	add_found(&found, count, dir, temporary_dir);
	return found;
}

uint64_t collect_last_step(const char *dir)
{
	size_t count;
	SCOPED_FREE uint64_t *steps = list_steps(dir, step_dir, &count);

	return count ? steps[0] : 0;
}

void collect_found_free(struct collect_found *found, size_t count)
{
	for (size_t i = 0; i < count; i++)
		free(found[i].path);
	free(found);
}

static int check_step(struct manifest *manifest, uint64_t step, struct error *err)
{
	uint64_t listed_step = manifest->step;

	if (listed_step == step)
		return 0;
	manifest_release(manifest);
	return error_set(err, "its manifest is for step %llu", (unsigned long long)listed_step);
}

int collect_parse(struct manifest *out, const struct collect_found *found, struct error *err)
{
	if (manifest_parse(out, found->path, err) < 0)
		return -1;
	return check_step(out, found->step, err);
}

void collect_prune(const char *run_dir, uint64_t newest_step, size_t keep)
{
	SCOPED(collect_release)
	struct collect collect = { .dir = path_join(run_dir, RUNDIR_CHECKPOINTS),
				   .keep = keep,
				   .last_step = newest_step,
				   .reported_step = UINT64_MAX };
	SCOPED_FREE char *newest = step_dir(collect.dir, newest_step);

	if (manifest_parse(&collect.likeness, newest, IGNORE_ERROR) == 0)
		prune(&collect);
}

static int read_checkpoint(struct manifest *manifest, const char *dir, uint64_t step,
			   struct error *err)
{
	if (manifest_read(manifest, dir, err) < 0)
		return -1;
	return check_step(manifest, step, err);
}

char *collect_newest(const char *dir, struct manifest *manifest, struct error *err)
{
	size_t count;
	SCOPED_FREE uint64_t *steps = list_steps(dir, step_dir, &count);

	for (size_t i = 0; i < count; i++) {
		SCOPED_FREE char *candidate = step_dir(dir, steps[i]);

		if (read_checkpoint(manifest, candidate, steps[i], err) == 0)
			return TAKE(candidate);
		log_warn("skipping checkpoint step-%llu: %s", (unsigned long long)steps[i],
			 err->text);
	}
	error_set(err, "no valid checkpoint in '%s'", dir);
	return NULL;
}

char *collect_best(const char *dir, struct manifest *manifest, struct error *err)
{
	struct manifest newest = { 0 };
	SCOPED_FREE char *found = collect_newest(dir, &newest, err), *best = NULL;

	if (found && newest.best.step && newest.best.step != newest.step) {
		best = step_dir(dir, newest.best.step);
		if (read_checkpoint(manifest, best, newest.best.step, err) == 0) {
			manifest_release(&newest);
			return TAKE(best);
		}
		log_warn("the best checkpoint, step-%llu, is not valid: %s; using the newest one",
			 (unsigned long long)newest.best.step, err->text);
	}
	*manifest = newest;
	return TAKE(found);
}
