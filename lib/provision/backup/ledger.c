/* The generations of a backup, and the files of the one on this machine. */
#define _DEFAULT_SOURCE /* flock */
#include "lib/provision/backup/ledger.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/provision/backup/backup.h"
#include "lib/rundir/layout.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum { LEDGER_VERSION = 1 };

static const struct opt_texts all_files;

bool backup_is_beside(const char *name)
{
	return strncmp(name, BACKUP_BESIDE, strlen(BACKUP_BESIDE)) == 0;
}

/* Returns a file's path relative to the run directory. Caller frees. */
static char *home_name(const struct ledger *ledger, const char *name)
{
	return backup_is_beside(name)
		       ? xasprintf("%s.%s", ledger->env->home, name + strlen(BACKUP_BESIDE))
		       : path_join(ledger->env->home, name);
}

char *ledger_home_path(const struct ledger *ledger, const char *name)
{
	SCOPED_FREE char *relative = home_name(ledger, name);

	return path_join(ledger->env->run_dir, relative);
}

static void put_files(struct buf *out, const struct output_files *files)
{
	wire_put_u64(out, files->count);
	for (size_t i = 0; i < files->count; i++)
		output_file_put_frozen(out, &files->entries[i]);
}

/* The record of an unattended run comes from another machine. */
static void get_files(const struct ledger *ledger, struct output_files *files, struct wire *wire)
{
	for (uint64_t left = wire_get_u64(wire); left > 0 && !wire->failed; left--)
		output_files_get(files, wire);
	for (size_t i = 0; i < files->count; i++) {
		SCOPED_FREE char *name = home_name(ledger, files->entries[i].name);

		wire->failed |=
			!output_matches_any(&all_files, name) || !files->entries[i].digest[0];
	}
}

int ledger_check(const struct ledger *ledger, struct error *err)
{
	SCOPED_FREE char *work = path_parent(ledger->path);
	struct stat ours, there;

	if (fstat(ledger->work, &ours) < 0 || stat(work, &there) < 0 || ours.st_ino != there.st_ino)
		return error_set(err, "'%s' has been removed or renamed", work);
	return 0;
}

int ledger_save(const struct ledger *ledger, struct error *err)
{
	SCOPED_BUF struct buf bytes = { 0 };

	wire_put_u32(&bytes, LEDGER_VERSION);
	wire_put_u8(&bytes, ledger->commits);
	put_files(&bytes, &ledger->home);
	put_files(&bytes, &ledger->former);
	for (size_t i = 0; i < ledger->count; i++) {
		const struct generation *generation = &ledger->entries[i];

		wire_put_text(&bytes, generation->name);
		wire_put_f64(&bytes, generation->time);
		put_files(&bytes, &generation->files);
		wire_put_u64(&bytes, generation->places.count);
		for (size_t k = 0; k < generation->places.count; k++)
			wire_put_text(&bytes, generation->places.values[k]);
	}
	if (ledger_check(ledger, err) < 0)
		return -1;
	if (file_write(ledger->path, bytes.data, bytes.length, err) == 0)
		return 0;
	err->kind = ERROR_WRITE;
	return -1;
}

struct generation *ledger_add(struct ledger *ledger, const struct output_files *files,
			      const char *name, double time)
{
	struct generation added = {
		.number = ledger->count ? ledger->entries[ledger->count - 1].number + 1 : 1,
		.files = output_files_copy(files),
		.name = xstrdup(name),
		.time = time,
		.is_whole = true
	};

	ARRAY_APPEND(ledger->entries, ledger->count, added);
	return &ledger->entries[ledger->count - 1];
}

void ledger_remove(struct ledger *ledger, size_t i)
{
	struct generation *generation = &ledger->entries[i];

	output_files_release(&generation->files);
	opt_texts_release(&generation->places);
	free(generation->name);
	memmove(generation, generation + 1, (--ledger->count - i) * sizeof(*generation));
}

static void ledger_clear(struct ledger *ledger)
{
	while (ledger->count)
		ledger_remove(ledger, 0);
	output_files_release(&ledger->home);
	output_files_release(&ledger->former);
}

static void ledger_load(struct ledger *ledger)
{
	SCOPED_BUF struct buf bytes = { 0 };
	struct wire wire;

	if (file_read(&bytes, ledger->path, SIZE_MAX / 2, IGNORE_ERROR) < 0)
		return;
	wire = wire_reader(buf_text(&bytes), bytes.length);
	if (wire_get_u32(&wire) != LEDGER_VERSION)
		wire.failed = true;
	ledger->commits = wire_get_u8(&wire);
	get_files(ledger, &ledger->home, &wire);
	get_files(ledger, &ledger->former, &wire);
	while (wire.left && !wire.failed) {
		SCOPED_FREE char *name = wire_get_text(&wire);
		struct generation *added =
			ledger_add(ledger, &(struct output_files){ 0 }, name, wire_get_f64(&wire));

		get_files(ledger, &added->files, &wire);
		for (uint64_t left = wire_get_u64(&wire); left > 0 && !wire.failed; left--)
			ARRAY_APPEND(added->places.values, added->places.count,
				     wire_get_text(&wire));
	}
	if (!wire.failed)
		return;
	log_warn("'%s' is damaged; using only the copies on this machine", ledger->path);
	ledger_clear(ledger);
}

bool ledger_is_home(const struct ledger *ledger, const struct output_file *file)
{
	const struct output_file *own = output_files_find(&ledger->home, file->name);

	return output_file_same(own, file) && strcmp(own->digest, file->digest) == 0;
}

static bool is_untouched(const struct ledger *ledger, const struct output_file *file)
{
	SCOPED_FREE char *path = ledger_home_path(ledger, file->name);
	struct output_file found;
	struct stat about;

	if (lstat(path, &about) < 0)
		return false;
	output_file_describe(&found, &about);
	return output_file_is_copy(&found, file);
}

void ledger_verify(struct ledger *ledger)
{
	for (size_t i = 0; i < ledger->home.count; i++)
		if (!is_untouched(ledger, &ledger->home.entries[i]))
			ledger->home.entries[i].flags |= OUTPUT_GONE;
	output_files_omit(&ledger->home, OUTPUT_GONE);
}

/* A copy must not share its contents with a file in the user's directory. */
static bool may_link(const struct ledger *ledger, const struct output_file *file)
{
	SCOPED_FREE char *object = backup_store_object(ledger->store, file->digest);
	struct stat about;

	return ledger->env->coordinator || (stat(object, &about) == 0 && about.st_nlink == 1);
}

int ledger_stage(const struct ledger *ledger, const struct output_files *files, struct error *err)
{
	SCOPED_JSON struct json *linked = json_object_new();

	for (size_t i = 0; i < files->count; i++) {
		const struct output_file *file = &files->entries[i];
		SCOPED_FREE char *path = xasprintf("%s/new-%zu", ledger->store, i);
		bool links = !json_get(linked, file->digest) && may_link(ledger, file);

		unlink(path);
		if (file->flags & OUTPUT_SHARES)
			continue;
		if (backup_store_extract(ledger->store, file, path, links, err) < 0)
			return -1;
		json_add_bool(linked, file->digest, true);
	}
	return 0;
}

/* Removals come first, because a directory may become a file. It can be repeated. */
static int complete_commit(struct ledger *ledger, struct error *err)
{
	SCOPED_FREE char *home = path_join(ledger->env->run_dir, ledger->env->home);
	int status = 0;

	for (size_t i = 0; i < ledger->former.count; i++) {
		const struct output_file *old = &ledger->former.entries[i];
		SCOPED_FREE char *name = home_name(ledger, old->name);

		if (!backup_is_beside(old->name) && !output_files_find(&ledger->home, old->name) &&
		    is_untouched(ledger, old))
			output_remove(ledger->env->run_dir, name);
	}
	for (size_t i = 0; i < ledger->home.count; i++) {
		SCOPED_FREE char *from =
			xasprintf(RUNDIR_SAVED "/new-%zu", (int)ledger->env->kind, i);
		SCOPED_FREE char *to = home_name(ledger, ledger->home.entries[i].name);
		struct stat about;

		if (fstatat(ledger->work, path_below(RUNDIR_WORK, from), &about,
			    AT_SYMLINK_NOFOLLOW) == 0 &&
		    output_move(ledger->env->run_dir, from, to, err) < 0)
			status = -1;
	}
	if (status < 0)
		return -1;
	file_sync(home, IGNORE_ERROR);
	output_files_release(&ledger->former);
	ledger->commits = false;
	return ledger_save(ledger, err);
}

int ledger_commit(struct ledger *ledger, const struct output_files *files, struct error *err)
{
	struct ledger next = *ledger;
	int status;

	next.home = output_files_copy(files);
	next.former = ledger->home;
	next.commits = true;
	flock(ledger->work, LOCK_EX);
	status = ledger_save(&next, err);
	output_files_release(status < 0 ? &next.home : &ledger->former);
	if (status == 0) {
		ledger->home = next.home;
		ledger->former = next.former;
		ledger->commits = true;
		status = complete_commit(ledger, err);
	}
	flock(ledger->work, LOCK_UN);
	return status;
}

/* Lists the differences between the directory and the committed files. A copy of the run directory
 * may have other times, so contents decide. */
static void find_edits(struct ledger *ledger, const char *home, struct output_files *edits)
{
	SCOPED(output_files_release) struct output_files found = { 0 };
	const struct opt_texts *patterns = ledger->env->patterns;

	output_files_list(&found, home, patterns ? patterns : &all_files, IGNORE_ERROR);
	output_files_omit(&found, OUTPUT_LINK);
	for (size_t i = 0; i < ledger->home.count; i++) {
		struct output_file gone = { ledger->home.entries[i].name, .flags = OUTPUT_GONE };

		if (!output_files_find(&found, gone.name))
			output_files_add(edits, &gone);
	}
	for (struct output_file *file = found.entries; file < found.entries + found.count; file++) {
		const struct output_file *own = output_files_find(&ledger->home, file->name);
		SCOPED_FREE char *path = path_join(home, file->name);
		SCOPED_FREE char *target = output_link_target(home, file->name);

		if (output_file_is_copy(file, own))
			continue;
		if (target)
			digest_bytes(file->digest, target, strlen(target));
		else if (digest_file(file->digest, path, IGNORE_ERROR) < 0)
			continue;
		if (!own || strcmp(own->digest, file->digest) != 0 ||
		    output_set_time(path, own) < 0)
			output_files_add(edits, file);
	}
	output_files_sort(edits);
}

/* This also takes in the files of earlier releases. A missing directory is a lost copy. */
static void take_edits(struct ledger *ledger)
{
	SCOPED_FREE char *home = path_join(ledger->env->run_dir, ledger->env->home);
	SCOPED(output_files_release) struct output_files edits = { 0 };

	if (file_exists(home))
		find_edits(ledger, home, &edits);
	if (edits.count && !ledger->count)
		ledger_add(ledger, &ledger->home, "", clock_wall());
	output_files_update(&ledger->home, &edits);
	for (size_t i = 0; i < ledger->count; i++) {
		struct generation *generation = &ledger->entries[i];

		output_files_update(&generation->files, &edits);
		for (size_t k = 0; k < edits.count; k++)
			if (path_below(generation->name, edits.entries[k].name))
				generation->name[0] = '\0';
	}
}

void ledger_open(struct ledger *ledger, const struct backup_env *env)
{
	SCOPED_FREE char *work = path_join(env->run_dir, RUNDIR_WORK);
	struct error err;

	mkdir(work, 0700);
	*ledger = (struct ledger){
		.env = env,
		.path = xasprintf("%s/" RUNDIR_GENERATIONS, env->run_dir, (int)env->kind),
		.store = xasprintf("%s/" RUNDIR_SAVED, env->run_dir, (int)env->kind),
		.work = open(work, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
	};
	if (!env->resumes)
		return;
	ledger_load(ledger);
	if (ledger->commits && complete_commit(ledger, &err) < 0)
		log_warn("%s", err.text);
	else if (!env->coordinator) /* it fetches missing files from the hosts */
		take_edits(ledger);
}

bool ledger_has_outputs(const char *run_dir, bool completes)
{
	const struct backup_env env = { BACKUP_OUTPUTS, run_dir, .home = RUNDIR_OUTPUTS };
	SCOPED(ledger_release) struct ledger ledger = { 0 };
	bool has = false, had;

	ledger_open(&ledger, &env);
	ledger_load(&ledger);
	if (ledger.commits && (!completes || complete_commit(&ledger, IGNORE_ERROR) < 0))
		return false;
	had = ledger.home.count > 0;
	ledger_verify(&ledger);
	for (size_t i = 0; i < ledger.count && !has; i++) {
		struct output_files *files = &ledger.entries[i].files;

		output_files_omit(files, BACKUP_SPARE);
		had |= ledger.entries[i].places.count > 0;
		has = true;
		for (size_t k = 0; k < files->count; k++)
			has &= ledger_is_home(&ledger, &files->entries[k]);
	}
	return has || !had;
}

void ledger_release(struct ledger *ledger)
{
	ledger_clear(ledger);
	file_close(&ledger->work);
	free(ledger->entries);
	free(ledger->store);
	free(ledger->path);
}
