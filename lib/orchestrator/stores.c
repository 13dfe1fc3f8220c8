/* Checkpoints that workers write to the stores of their hosts. */
#include "lib/orchestrator/stores.h"

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <unistd.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/names.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/restore.h"
#include "lib/orchestrator/supervise_env.h"
#include "lib/protocol/output_files.h"
#include "lib/provision/backup/backup_near.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/provision.h"
#include "lib/rundir/checkpoint_removal.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/rundir.h"
#include "lib/ssh/ssh.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/owned.h"
#include "lib/system/stop.h"

#define STEP "step-%" PRIu64

static uint64_t step_of(const struct output_file *file)
{
	uint64_t step = 0;

	sscanf(file->name, "step-%" SCNu64, &step);
	return step;
}

static uint64_t last_step(const struct output_files *files)
{
	uint64_t step = 0;

	for (size_t i = 0; i < files->count; i++)
		if (step_of(&files->entries[i]) > step)
			step = step_of(&files->entries[i]);
	return step;
}

static const struct output_file *find_file(const struct output_files *files, uint64_t step,
					   const char *name)
{
	SCOPED_FREE char *path = xasprintf(STEP "/%s", step, name);

	return output_files_find(files, path);
}

static bool is_own(const char *name)
{
	return strncmp(name, "rank-", strlen("rank-")) == 0;
}

/* The manifest omits the files of ranks until they have arrived. */
static int install_step(const char *run_dir, const struct collect_found *found, struct error *err)
{
	SCOPED_FREE char *parent = path_join(run_dir, RUNDIR_CHECKPOINTS);
	SCOPED_FREE char *temporary = path_join(parent, ".arriving");
	SCOPED_FREE char *final = xasprintf("%s/" STEP, parent, found->step);
	SCOPED(manifest_release) struct manifest manifest = { 0 };

	if (collect_parse(&manifest, found, err) < 0 || checkpoint_remove(temporary, err) < 0 ||
	    dir_make(parent, err) < 0 || owned_create(temporary, CHECKPOINT_KIND, err) < 0)
		return -1;
	for (size_t i = manifest.file_count; i-- > 0;) {
		SCOPED_FREE char *from = path_join(found->path, manifest.files[i].name);
		SCOPED_FREE char *to = path_join(temporary, manifest.files[i].name);

		if (is_own(manifest.files[i].name) && !file_exists(from))
			manifest_remove(&manifest, i);
		else if (link(from, to) < 0 && backup_store_clone(from, to, err) < 0)
			return -1;
	}
	if (manifest_write(&manifest, temporary, err) < 0 ||
	    checkpoint_install(&manifest, temporary, final, err) < 0)
		return -1;
	return file_sync(parent, err);
}

/* The record distinguishes a checkpoint that the user has removed from an interrupted call. */
static void install(void *arg)
{
	const struct stores *stores = arg;
	const char *run_dir = stores->env.run_dir;
	SCOPED_FREE char *arrived = path_join(run_dir, RUNDIR_ARRIVED);
	SCOPED_JSON struct json *record = json_object_new();
	size_t count, done = 0;
	struct collect_found *found = collect_list(arrived, &count);
	struct error err;

	run_file_remove(run_dir, RUNDIR_INSTALLED);
	while (done < count && install_step(run_dir, &found[done], &err) == 0)
		done++;
	if (done < count) {
		log_warn("cannot install the checkpoint '%s': %s", found[done].path, err.text);
	} else if (count) {
		json_add_count(record, "step", found[count - 1].step);
		run_file_write_json(run_dir, RUNDIR_INSTALLED, record, IGNORE_ERROR);
		collect_prune(run_dir, found[count - 1].step, stores->keep);
	}
	collect_found_free(found, count);
}

static uint64_t installed_step(const struct stores *stores)
{
	SCOPED_JSON struct json *record = run_file_json(stores->env.run_dir, RUNDIR_INSTALLED);

	return json_get_count(record, "step", 0);
}

static int open_backup(struct stores *stores, struct error *err)
{
	if (!stores->workdir.records &&
	    workdir_open(&stores->workdir, stores->env.run_dir, stores->env.resumes, err) < 0)
		return -1;
	stores->env.kind = BACKUP_CHECKPOINTS;
	stores->env.home = RUNDIR_ARRIVED;
	stores->env.id = stores->workdir.id;
	stores->env.arrived = install;
	stores->env.arg = stores;
	backup_free(stores->backup);
	stores->backup = backup_new(&stores->env);
	stores->env.resumes = true;
	return 0;
}

/* The local store exists until backup_finish has brought everything here. */
static void seat_former(struct stores *stores)
{
	SCOPED(provision_files_release) struct provision_files binary = { 0 };
	struct host_sessions sessions = { 0 };
	SCOPED_FREE int *status = NULL;
	SCOPED_FREE struct error *errors = NULL;

	if (!file_exists(backup_local_store(stores->backup)) ||
	    run_file_hosts(&stores->former, stores->env.run_dir, RUNDIR_HOSTS, IGNORE_ERROR) < 0 ||
	    provision_collect(&binary, true, IGNORE_ERROR) < 0)
		return;
	log_info("looking for the newest checkpoint on the hosts");
	status = xcalloc(stores->former.count, sizeof(*status));
	errors = xcalloc(stores->former.count, sizeof(*errors));
	provision_hosts(&sessions, &stores->former, &binary, stores->env.width, status, errors);
	for (size_t i = 0; i < sessions.count; i++)
		if (status[i] < 0)
			ssh_close(TAKE(sessions.entries[i].ssh));
	backup_seat(stores->backup, &sessions);
	host_sessions_release(&sessions);
}

/* Reads the manifest of a generation's last step, without the files that are unavailable. */
static int read_manifest(const struct stores *stores, const struct output_files *files,
			 uint64_t step, struct manifest *out, struct error *err)
{
	const struct output_file *file = find_file(files, step, CHECKPOINT_MANIFEST);
	SCOPED_FREE char *path = NULL;

	if (!file)
		return -1;
	path = file->flags & OUTPUT_SHARES
		       ? xasprintf("%s/" RUNDIR_ARRIVED "/%s", stores->env.run_dir, file->name)
		       : backup_store_object(backup_local_store(stores->backup), file->digest);
	if (manifest_parse_file(out, path, err) < 0)
		return -1;
	for (size_t i = out->file_count; i-- > 0;)
		if (is_own(out->files[i].name) && !find_file(files, step, out->files[i].name))
			manifest_remove(out, i);
	return 0;
}

char *stores_find(struct stores *stores, struct manifest *manifest, struct error *err)
{
	const char *run_dir = stores->env.run_dir;
	SCOPED(output_files_release) struct output_files files = { 0 };
	SCOPED_FREE char *arrived = path_join(run_dir, RUNDIR_ARRIVED), *dir = NULL;
	struct manifest stored;
	uint64_t step;

	if (stores->backup)
		backup_seat(stores->backup, &(struct host_sessions){ 0 });
	else if (rundir_has_stores(run_dir) && open_backup(stores, err) == 0)
		seat_former(stores);
	if (stores->backup && backup_newest(stores->backup, &files, &stores->missed) < 0)
		log_warn("%s", stores->missed.text);
	else
		stores->missed.text[0] = '\0';
	step = last_step(&files);
	if (step &&
	    (collect_last_step(arrived) != installed_step(stores) || !rundir_last_step(run_dir)))
		install(stores);
	dir = rundir_newest_checkpoint(run_dir, manifest, err);
	stores->is_found = false;
	stores->step = 0;
	if ((step == installed_step(stores) ? step != manifest->step : step <= manifest->step) ||
	    read_manifest(stores, &files, step, &stored, err) < 0)
		return TAKE(dir);
	manifest_release(manifest);
	*manifest = stored;
	stores->is_found = true;
	stores->step = step;
	return xasprintf("%s/" RUNDIR_CHECKPOINTS "/" STEP, run_dir, step);
}

/* Lists the files that have to travel with later checkpoints, because they are the best. */
static void list_best(const struct stores *stores, uint64_t step, struct output_files *out)
{
	SCOPED(output_files_release) struct output_files files = { 0 };

	backup_newest(stores->backup, &files, IGNORE_ERROR);
	output_files_omit(&files, BACKUP_NEAR | OUTPUT_SHARES);
	for (size_t i = 0; i < files.count; i++)
		if (step_of(&files.entries[i]) == step)
			output_files_add(out, &files.entries[i]);
}

/* `dir` has the manifest, and the files that hosts have sent because they could not store them. */
static int add_generation(void *arg, struct manifest *manifest, const char *dir, struct error *err)
{
	struct stores *stores = arg;
	const char *store = backup_local_store(stores->backup);
	SCOPED_FREE char *label = xasprintf(STEP, manifest->step);
	SCOPED(output_files_release) struct output_files files = { 0 };

	if (backup_store_create(store, err) < 0 ||
	    manifest_add(manifest, dir, CHECKPOINT_MANIFEST, err) < 0)
		return -1;
	if (manifest->best.step != manifest->step)
		list_best(stores, manifest->best.step, &files);
	for (size_t i = 0; i < manifest->file_count; i++) {
		const struct manifest_file *from = &manifest->files[i];
		SCOPED_FREE char *name = xasprintf(STEP "/%s", manifest->step, from->name);
		SCOPED_FREE char *path = path_join(dir, from->name);
		SCOPED_FREE char *object = backup_store_object(store, from->digest);
		struct output_file file = { name, from->bytes, (uint64_t)(clock_wall() * 1e9),
					    is_own(from->name) ? BACKUP_NEAR : 0, .mode = 0600 };

		if (file_exists(path) && link(path, object) < 0 && errno != EEXIST &&
		    backup_store_clone(path, object, err) < 0)
			return -1;
		memcpy(file.digest, from->digest, DIGEST_HEX);
		output_files_add(&files, &file);
	}
	output_files_sort(&files);
	backup_add(stores->backup, &files, label);
	stores->step = manifest->step;
	return 0;
}

/* Returns the number of failures. The best checkpoint must not stay on hosts that have left. */
static size_t supply(const struct stores *stores, const struct supervise *s,
		     const struct restore *restore)
{
	size_t count = stores->sessions->count;
	SCOPED_FREE struct output_files *wanted = xcalloc(count, sizeof(*wanted));
	SCOPED_FREE int *status = xcalloc(count, sizeof(*status));
	SCOPED_FREE struct error *errors = xcalloc(count, sizeof(*errors));
	size_t failed;

	list_best(stores, s->restore->best.step, &wanted[0]);
	for (const struct channel *it = s->channels; restore && it < s->channels + s->count; it++)
		restore_list(restore, it->first_rank, &wanted[it->host - s->channels->host]);
	failed = backup_supply(stores->backup, stores->sessions, wanted, status, errors);
	for (size_t i = 0; i < count; i++) {
		if (status[i] < 0)
			log_warn("cannot store the checkpoint: %s", errors[i].text);
		output_files_release(&wanted[i]);
	}
	return failed;
}

int stores_begin(struct stores *stores, const struct supervise *s, const struct restore *restore,
		 struct error *err)
{
	bool is_stored = restore && stores->is_found;
	/* This machine adds up the residuals for another number of ranks. */
	bool reads = is_stored && (!stores->has_residuals || s->restore->is_partial ||
				   s->restore->world == s->world);

	/* A new backup does not wait for the lost host. */
	if ((!stores->backup || (stores->has_lost && !is_stored)) && open_backup(stores, err) < 0)
		return -1;
	backup_seat(stores->backup, stores->sessions);
	if (s->restore && supply(stores, s, reads ? restore : NULL) > 0)
		reads = false;
	if (is_stored && !reads &&
	    stores_finish(stores, BACKUP_KEEP, stop_signal() ? 0 : INFINITY, NULL, err) < 0)
		return -1;
	if (!is_stored && backup_needs_others(stores->backup, stores->sessions) &&
	    stores_finish(stores, BACKUP_KEEP, stop_signal() ? 0 : INFINITY, NULL, err) < 0)
		log_warn("%s", err->text); /* the workers still have newer weights */
	s->collect->store = add_generation;
	s->collect->store_arg = stores;
	return backup_start(stores->backup, stores->sessions, err) < 0 ? -1 : reads;
}

void stores_start(const struct stores *stores, const struct supervise *s)
{
	for (struct channel *it = s->channels; it < s->channels + s->count; it++) {
		const char *cache =
			stores->sessions->entries[it->host - s->channels->host].cache_dir;
		SCOPED_FREE char *path =
			cache ? backup_store_path(cache, stores->env.id, BACKUP_CHECKPOINTS)
			      : path_absolute(backup_local_store(stores->backup));

		control_put(&it->out, CONTROL_START, 0, path, strlen(path));
	}
}

int stores_finish(struct stores *stores, enum backup_end end, double deadline,
		  struct control_server *server, struct error *err)
{
	static const char *const records[] = { "arrived*", "generations.*", "backup.*", NULL };
	struct error why = { .text = "it could not be installed" };
	uint64_t home;
	int status;

	if (!stores->step)
		return 0;
	status = backup_finish(stores->backup, end, deadline, server, &why);
	home = rundir_last_step(stores->env.run_dir);
	if (home < stores->step)
		return error_set(err,
				 "the checkpoint of step %" PRIu64
				 " has not reached this machine: %s; `dstrain resume` looks for it "
				 "on the hosts",
				 stores->step, why.text);
	/* After a failure, newer weights may have been saved directly. */
	if (status == 0 && (end == BACKUP_REMOVE || (server && home > stores->step))) {
		backup_free(TAKE(stores->backup));
		owned_remove(stores->workdir.records, NULL, records, IGNORE_ERROR);
		stores->step = 0;
	}
	return 0;
}

void stores_release(struct stores *stores)
{
	backup_free(stores->backup);
	workdir_release(&stores->workdir);
	hosts_release(&stores->former);
}
