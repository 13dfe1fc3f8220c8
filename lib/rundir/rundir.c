/* The directory of a run. */
#include "lib/rundir/rundir.h"

#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/config/recipe.h"
#include "lib/protocol/backup_store.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/run_file.h"
#include "lib/system/backlog.h"
#include "lib/system/file.h"
#include "lib/system/lock.h"
#include "lib/system/log.h"
#include "lib/system/owned.h"

/* Returns 1, as `lock` does. */
static int refuse_in_use(const char *path, struct error *err)
{
	struct lock_holder holder;

	if (rundir_holder(path, &holder) && holder.foreign)
		error_set(err, "'%s' is in use by another dstrain process on host '%s'", path,
			  holder.host);
	else
		error_set(err,
			  "'%s' is in use by another dstrain process; to watch or end that run, "
			  "use `dstrain attach` or `dstrain stop`",
			  path);
	return 1;
}

/* Returns 0 with the lock; 1 with err if another dstrain has it; -1 if it cannot be locked. */
static int lock(struct rundir *rundir, struct error *err)
{
	SCOPED_FREE char *path = rundir_file(rundir, RUNDIR_LOCK);
	int status = lock_take(&rundir->lock, path, err);

	if (status == 0 && !lock_has_flock(rundir->lock))
		log_warn("the file system of '%s' does not support locks; using a lock file "
			 "instead, which expires %d s after a crash",
			 rundir->path, LOCK_LEASE_S);
	return status > 0 ? refuse_in_use(rundir->path, err) : status;
}

uint64_t rundir_last_step(const char *path)
{
	SCOPED_FREE char *checkpoints = path_join(path, RUNDIR_CHECKPOINTS);

	return collect_last_step(checkpoints);
}

bool rundir_has_stores(const char *path)
{
	SCOPED_FREE char *catalog = xasprintf(RUNDIR_GENERATIONS, BACKUP_CHECKPOINTS);

	return run_file_exists(path, catalog);
}

bool rundir_has_checkpoint(const char *path)
{
	return rundir_last_step(path) || rundir_has_stores(path);
}

char *rundir_newest_checkpoint(const char *path, struct manifest *manifest, struct error *err)
{
	SCOPED_FREE char *checkpoints = path_join(path, RUNDIR_CHECKPOINTS);

	return collect_newest(checkpoints, manifest, err);
}

char *rundir_best_checkpoint(const char *path, struct manifest *manifest, struct error *err)
{
	SCOPED_FREE char *checkpoints = path_join(path, RUNDIR_CHECKPOINTS);

	return collect_best(checkpoints, manifest, err);
}

int rundir_advise_restart(const char *path, struct error *err)
{
	return error_append(err,
			    "; to start over: dstrain run %s/" RUNDIR_RECIPE " --run-dir NEW_DIR",
			    shell_path(path).text);
}

int rundir_check_resumable(const char *path, struct error *err)
{
	SCOPED(manifest_release) struct manifest manifest = { 0 };
	SCOPED_FREE char *newest = rundir_newest_checkpoint(path, &manifest, err);
	bool resumable = newest || rundir_has_stores(path) || rundir_launches(path);

	return resumable ? 0 : rundir_advise_restart(path, err);
}

bool rundir_is_unattended(const char *path)
{
	SCOPED_JSON struct json *record = run_file_json(path, RUNDIR_UNATTENDED);

	return json_get_bool(record, "pending", false);
}

/* True for a run that ended before its first step, and has no results. The lock distinguishes it
 * from a directory in which the user keeps a recipe. */
static bool untrained(const char *path)
{
	SCOPED_FREE char *metrics = path_join(path, RUNDIR_METRICS);
	uint64_t bytes = 0;

	return run_file_exists(path, RUNDIR_RECIPE) && run_file_exists(path, RUNDIR_LOCK) &&
	       (file_size(&bytes, metrics, IGNORE_ERROR) < 0 || bytes == 0) &&
	       !rundir_has_checkpoint(path) && !run_file_exists(path, RUNDIR_UNATTENDED);
}

/* True if the directory has only our lock, or an untrained run. `path` may be a symbolic link. */
static bool is_free(const char *path)
{
	static const char *const allowed[] = { RUNDIR_LOCK, RUNDIR_LOCK LOCK_RECORD, NULL };
	SCOPED_FREE char *inside = path_join(path, ".");

	return !owned_has_others(inside, allowed) || untrained(path);
}

/* Returns 0 if the directory is ours; 1 if it is in use; -1 if it cannot be made. */
static int take_dir(struct rundir *rundir, const char *path, struct error *err)
{
	int status;

	rundir_release(rundir);
	rundir->path = xstrdup(path);
	if (mkdir(path, 0700) < 0 && errno != EEXIST)
		return error_set(err, "cannot create directory '%s': %s", path, strerror(errno));
	if (!is_free(path))
		return 1;
	if (rundir_in_use(path)) /* does not wait for a lease */
		return 1;
	status = lock(rundir, err);
	/* Checks again under the lock: another dstrain may have used it until just now. */
	return status == 0 && !is_free(path) ? 1 : status;
}

/* Takes a free name below runs/. */
static int make_named(struct rundir *rundir, const char *name, struct error *err)
{
	if (dir_make("runs", err) < 0)
		return -1;
	for (unsigned i = 1; i < 100000; i++) {
		SCOPED_FREE char *path =
			i == 1 ? xasprintf("runs/%s", name) : xasprintf("runs/%s-%u", name, i);
		int status = take_dir(rundir, path, err);

		if (status <= 0)
			return status;
	}
	return error_set(err, "too many runs named '%s' in the directory 'runs'; remove old ones",
			 name);
}

bool rundir_launches(const char *path)
{
	SCOPED(settings_release) struct settings recipe = { 0 };

	return run_file_recipe(&recipe, path) &&
	       (settings_has(&recipe, "launch") || settings_has(&recipe, "model.command"));
}

/* Sets the reason why a new run cannot use the directory. Returns -1. */
static int refuse(const char *path, struct error *err)
{
	if (!run_file_exists(path, RUNDIR_RECIPE) ||
	    !(run_file_exists(path, RUNDIR_METRICS) || rundir_in_use(path) ||
	      rundir_has_checkpoint(path)))
		error_set(err, "'%s' is not empty; choose another directory", path);
	else if (rundir_in_use(path))
		refuse_in_use(path, err);
	else if (rundir_has_checkpoint(path) || rundir_launches(path))
		error_set(err, "'%s' is not empty; to resume its run: dstrain resume %s", path,
			  shell_path(path).text);
	else
		error_set(err,
			  "'%s' contains a run without a checkpoint to resume from; choose another "
			  "directory, or remove it",
			  path);
	return -1;
}

int rundir_check_free(const char *path, struct error *err)
{
	return !file_exists(path) || (is_free(path) && !rundir_in_use(path)) ? 0
									     : refuse(path, err);
}

static int make_given(struct rundir *rundir, const char *path, struct error *err)
{
	int status = dir_make(path, err) < 0 ? -1 : take_dir(rundir, path, err);

	if (status <= 0)
		return status;
	rundir_release(rundir);
	return refuse(path, err);
}

/* Stores the creator in the lock file, the only file that an unused directory may have. */
static int record_creator(const struct rundir *rundir, struct error *err)
{
	const char *creator = getenv(RUNDIR_CREATOR);
	int fd = lock_fd(rundir->lock);

	if (ftruncate(fd, 0) < 0 ||
	    (creator && (file_write_all(fd, creator, strlen(creator)) < 0 || fsync(fd) < 0)))
		return error_set(err, "cannot write '%s/lock': %s", rundir->path, strerror(errno));
	return 0;
}

bool rundir_created_by(const char *path, const char *creator)
{
	SCOPED_FREE char *lock_file = path_join(path, RUNDIR_LOCK);
	SCOPED_BUF struct buf text = { 0 };

	return file_read(&text, lock_file, strlen(creator) + 1, IGNORE_ERROR) == 0 &&
	       strcmp(buf_text(&text), creator) == 0;
}

int rundir_create(struct rundir *out, const char *path, const char *name, struct error *err)
{
	static const char *const old_logs[] = { "orchestrator.log", "rank-" OWNED_NUMBER ".log",
						NULL };
	struct rundir rundir = { 0 };
	int status = path ? make_given(&rundir, path, err) : make_named(&rundir, name, err);

	if (status == 0)
		status = record_creator(&rundir, err);
	if (status == 0) {
		SCOPED_FREE char *logs = rundir_file(&rundir, RUNDIR_LOGS);
		SCOPED_FREE char *checkpoints = rundir_file(&rundir, RUNDIR_CHECKPOINTS);

		if (owned_remove(logs, NULL, old_logs, err) < 0 || dir_make(logs, err) < 0 ||
		    dir_make(checkpoints, err) < 0)
			status = -1;
	}
	if (status < 0)
		rundir_release(&rundir);
	else
		*out = rundir;
	return status;
}

int rundir_open(struct rundir *out, const char *path, struct error *err)
{
	struct rundir rundir = { .path = xstrdup(path) };
	SCOPED_FREE char *logs = rundir_file(&rundir, RUNDIR_LOGS);
	int status = 0;

	if (!run_file_exists(path, RUNDIR_RECIPE))
		status = error_set(err, "'%s' is not a run directory: it has no recipe.yaml", path);
	else
		status = lock(&rundir, err);
	if (status == 0) /* copies by git and some archives leave out an empty directory */
		status = dir_make(logs, err);
	if (status != 0)
		rundir_release(&rundir);
	else
		*out = rundir;
	return status == 0 ? 0 : -1;
}

int rundir_reset(const char *path, struct error *err)
{
	static const char *const results[] = { RUNDIR_METRICS,
					       RUNDIR_RANK_TIMES,
					       "metrics.prom",
					       RUNDIR_RESULT,
					       RUNDIR_LINKS,
					       RUNDIR_PLAN,
					       RUNDIR_POOL,
					       RUNDIR_PRIVACY,
					       RUNDIR_DIAGRAM,
					       RUNDIR_FORMER,
					       NULL };
	static const char *const folders[] = { RUNDIR_CHECKPOINTS, RUNDIR_LOGS };
	struct rundir rundir = { .path = xstrdup(path) };
	SCOPED_FREE char *inside = path_join(path, ".");
	bool locked = lock(&rundir, err) == 0;
	int status = locked && owned_remove(inside, NULL, results, err) >= 0 ? 0 : -1;

	for (size_t i = 0; locked && i < ARRAY_SIZE(folders); i++) {
		SCOPED_FREE char *folder = path_join(path, folders[i]);

		rmdir(folder); /* only if it is empty */
	}
	rundir_release(&rundir);
	return status;
}

bool rundir_holder(const char *path, struct lock_holder *holder)
{
	SCOPED_FREE char *name = path_join(path, RUNDIR_LOCK);

	return lock_is_held(name, holder);
}

bool rundir_in_use(const char *path)
{
	return rundir_holder(path, NULL);
}

int rundir_check(const struct rundir *rundir, struct error *err)
{
	SCOPED_FREE char *path = rundir_file(rundir, RUNDIR_LOCK);
	struct stat ours, there;
	bool gone = rundir->lock && fstat(lock_fd(rundir->lock), &ours) == 0 &&
		    (stat(path, &there) < 0
			     ? errno == ENOENT || errno == ENOTDIR
			     : there.st_dev != ours.st_dev || there.st_ino != ours.st_ino);

	if (!gone && rundir->lock && lock_is_lost(rundir->lock))
		return error_set(err,
				 "another dstrain process took over '%s' after this run's lock "
				 "expired; this run can no longer save anything there",
				 rundir->path);
	return gone ? error_set(err,
				"the run directory '%s' was removed or renamed during the run; "
				"nothing more can be saved there",
				rundir->path)
		    : 0;
}

char *rundir_file(const struct rundir *rundir, const char *name)
{
	return path_join(rundir->path, name);
}

int rundir_write(const struct rundir *rundir, const char *name, const void *bytes, size_t length,
		 struct error *err)
{
	SCOPED_FREE char *path = rundir_file(rundir, name);

	return backlog_replace(path, bytes, length, err);
}

static int record(const struct rundir *rundir, const char *name, const struct buf *text,
		  struct error *err)
{
	SCOPED_FREE char *path = rundir_file(rundir, name);
	SCOPED_BUF struct buf before = { 0 };

	backlog_cancel(path);
	if (!file_exists(path))
		return file_write_unsynced(path, text->data, text->length, err);
	if (file_read(&before, path, SIZE_MAX, err) < 0 || before.length != text->length ||
	    memcmp(before.data, text->data, text->length) != 0)
		return backlog_replace(path, text->data, text->length, err);
	return 0;
}

int rundir_record(const struct rundir *rundir, const struct buf *recipe, const struct buf *hosts,
		  struct error *err)
{
	if (record(rundir, RUNDIR_RECIPE, recipe, err) < 0)
		return -1;
	return record(rundir, RUNDIR_HOSTS, hosts, err);
}

int rundir_sync(const struct rundir *rundir, struct error *err)
{
	static const char *const names[] = { RUNDIR_RECIPE, RUNDIR_HOSTS, "." };
	int status = 0;

	for (size_t i = 0; i < ARRAY_SIZE(names) && status == 0; i++) {
		SCOPED_FREE char *path = rundir_file(rundir, names[i]);

		status = file_sync(path, err);
	}
	return status;
}

char *rundir_id(const struct rundir *rundir)
{
	struct stat file = { 0 };

	fstat(lock_fd(rundir->lock), &file); /* it is never written to */
	return xasprintf("%llx-%llx-%llx-%lx", (unsigned long long)file.st_dev,
			 (unsigned long long)file.st_ino, (unsigned long long)file.st_mtim.tv_sec,
			 (unsigned long)file.st_mtim.tv_nsec);
}

void rundir_release(struct rundir *rundir)
{
	lock_release(rundir->lock);
	free(rundir->path);
	*rundir = (struct rundir){ 0 };
}
