/* The generations of a backup, and the files of the one on this machine. */
#define _DEFAULT_SOURCE /* flock */
#include "lib/provision/backup/catalog.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/protocol/copy_time.h"
#include "lib/provision/backup/backup_env.h"
#include "lib/rundir/layout.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum { CATALOG_VERSION = 1 };

static const struct opt_texts all_files;

bool backup_is_beside(const char *name)
{
	return strncmp(name, BACKUP_BESIDE, strlen(BACKUP_BESIDE)) == 0;
}

/* Returns a file's path relative to the run directory. Caller frees. */
static char *home_name(const struct catalog *catalog, const char *name)
{
	return backup_is_beside(name)
		       ? xasprintf("%s.%s", catalog->env->home, name + strlen(BACKUP_BESIDE))
		       : path_join(catalog->env->home, name);
}

char *catalog_home_path(const struct catalog *catalog, const char *name)
{
	SCOPED_FREE char *relative = home_name(catalog, name);

	return path_join(catalog->env->run_dir, relative);
}

static void put_files(struct buf *out, const struct output_files *files)
{
	wire_put_u64(out, files->count);
	for (size_t i = 0; i < files->count; i++)
		output_file_put_frozen(out, &files->entries[i]);
}

/* The record of an unattended run comes from another machine. */
static void get_files(const struct catalog *catalog, struct output_files *files, struct wire *wire)
{
	for (uint64_t left = wire_get_u64(wire); left > 0 && !wire->failed; left--)
		output_files_get(files, wire);
	for (size_t i = 0; i < files->count; i++) {
		SCOPED_FREE char *name = home_name(catalog, files->entries[i].name);

		wire->failed |=
			!output_matches_any(&all_files, name) || !files->entries[i].digest[0];
	}
}

int catalog_check(const struct catalog *catalog, struct error *err)
{
	SCOPED_FREE char *work = path_parent(catalog->path);
	struct stat ours, there;

	if (fstat(catalog->work, &ours) < 0 || stat(work, &there) < 0 ||
	    ours.st_ino != there.st_ino)
		return error_set(err, "'%s' has been removed or renamed", work);
	return 0;
}

int catalog_save(const struct catalog *catalog, struct error *err)
{
	SCOPED_BUF struct buf bytes = { 0 };

	wire_put_u32(&bytes, CATALOG_VERSION);
	wire_put_u8(&bytes, catalog->commits);
	put_files(&bytes, &catalog->home);
	put_files(&bytes, &catalog->former);
	for (size_t i = 0; i < catalog->count; i++) {
		const struct generation *generation = &catalog->entries[i];

		wire_put_text(&bytes, generation->name);
		wire_put_f64(&bytes, generation->time);
		put_files(&bytes, &generation->files);
		wire_put_u64(&bytes, generation->places.count);
		for (size_t k = 0; k < generation->places.count; k++)
			wire_put_text(&bytes, generation->places.values[k]);
	}
	if (catalog_check(catalog, err) < 0)
		return -1;
	if (file_write(catalog->path, bytes.data, bytes.length, err) == 0)
		return 0;
	return error_set_kind(err, ERROR_WRITE);
}

struct generation *catalog_add(struct catalog *catalog, const struct output_files *files,
			       const char *name, double time)
{
	struct generation added = {
		.number = catalog->count ? catalog->entries[catalog->count - 1].number + 1 : 1,
		.files = output_files_copy(files),
		.name = xstrdup(name),
		.time = time,
		.is_whole = true
	};

	ARRAY_APPEND(catalog->entries, catalog->count, added);
	return &catalog->entries[catalog->count - 1];
}

void catalog_remove(struct catalog *catalog, size_t i)
{
	struct generation *generation = &catalog->entries[i];

	output_files_release(&generation->files);
	opt_texts_release(&generation->places);
	free(generation->name);
	memmove(generation, generation + 1, (--catalog->count - i) * sizeof(*generation));
}

static void catalog_clear(struct catalog *catalog)
{
	while (catalog->count)
		catalog_remove(catalog, 0);
	output_files_release(&catalog->home);
	output_files_release(&catalog->former);
}

static void catalog_load(struct catalog *catalog)
{
	SCOPED_BUF struct buf bytes = { 0 };
	struct wire wire;

	if (file_read(&bytes, catalog->path, SIZE_MAX / 2, IGNORE_ERROR) < 0)
		return;
	wire = wire_reader(buf_text(&bytes), bytes.length);
	if (wire_get_u32(&wire) != CATALOG_VERSION)
		wire.failed = true;
	catalog->commits = wire_get_u8(&wire);
	get_files(catalog, &catalog->home, &wire);
	get_files(catalog, &catalog->former, &wire);
	while (wire.left && !wire.failed) {
		SCOPED_FREE char *name = wire_get_text(&wire);
		struct generation *added = catalog_add(catalog, &(struct output_files){ 0 }, name,
						       wire_get_f64(&wire));

		get_files(catalog, &added->files, &wire);
		for (uint64_t left = wire_get_u64(&wire); left > 0 && !wire.failed; left--)
			ARRAY_APPEND(added->places.values, added->places.count,
				     wire_get_text(&wire));
	}
	if (!wire.failed)
		return;
	log_warn("'%s' is damaged; using only the copies on this machine", catalog->path);
	catalog_clear(catalog);
}

bool catalog_is_home(const struct catalog *catalog, const struct output_file *file)
{
	const struct output_file *own = output_files_find(&catalog->home, file->name);

	return output_file_same(own, file) && strcmp(own->digest, file->digest) == 0;
}

bool catalog_is_collected(const char *run_dir)
{
	bool is_home = true;

	for (int kind = 0; kind < BACKUP_KINDS; kind++) {
		SCOPED_FREE char *path = xasprintf("%s/" RUNDIR_GENERATIONS, run_dir, kind);
		struct catalog catalog = { &(struct backup_env){ .home = RUNDIR_OUTPUTS },
					   .path = path };
		struct output_files files = { 0 };

		catalog_load(&catalog);
		if (catalog.count)
			files = catalog.entries[catalog.count - 1].files;
		for (size_t i = 0; i < files.count; i++)
			is_home &= (files.entries[i].flags & (BACKUP_SPARE | BACKUP_NEAR)) ||
				   catalog_is_home(&catalog, &files.entries[i]);
		catalog_clear(&catalog);
		free(catalog.entries);
	}
	return is_home;
}

static bool is_untouched(const struct catalog *catalog, const struct output_file *file)
{
	SCOPED_FREE char *path = catalog_home_path(catalog, file->name);
	struct output_file found;
	struct stat about;

	if (lstat(path, &about) < 0)
		return false;
	output_file_describe(&found, &about);
	return output_file_is_copy(&found, file);
}

void catalog_verify(struct catalog *catalog)
{
	for (size_t i = 0; i < catalog->home.count; i++)
		if (!is_untouched(catalog, &catalog->home.entries[i]))
			catalog->home.entries[i].flags |= OUTPUT_GONE;
	output_files_omit(&catalog->home, OUTPUT_GONE);
}

/* A copy must not share its contents with a file in the user's directory. */
static bool may_link(const struct catalog *catalog, const struct output_file *file)
{
	SCOPED_FREE char *object = backup_store_object(catalog->store, file->digest);
	struct stat about;

	return catalog->env->coordinator || (stat(object, &about) == 0 && about.st_nlink == 1);
}

int catalog_stage(const struct catalog *catalog, const struct output_files *files,
		  struct error *err)
{
	SCOPED_JSON struct json *linked = json_object_new();

	for (size_t i = 0; i < files->count; i++) {
		const struct output_file *file = &files->entries[i];
		SCOPED_FREE char *path = xasprintf("%s/new-%zu", catalog->store, i);
		bool links = !json_get(linked, file->digest) && may_link(catalog, file);

		unlink(path);
		if (file->flags & OUTPUT_SHARES)
			continue;
		if (backup_store_extract(catalog->store, file, path, links, err) < 0)
			return -1;
		json_add_bool(linked, file->digest, true);
	}
	return 0;
}

/* Removals come first, because a directory may become a file. It can be repeated. */
static int complete_commit(struct catalog *catalog, struct error *err)
{
	SCOPED_FREE char *home = path_join(catalog->env->run_dir, catalog->env->home);
	int status = 0;

	for (size_t i = 0; i < catalog->former.count; i++) {
		const struct output_file *old = &catalog->former.entries[i];
		SCOPED_FREE char *name = home_name(catalog, old->name);

		if (!backup_is_beside(old->name) && !output_files_find(&catalog->home, old->name) &&
		    is_untouched(catalog, old))
			output_remove(catalog->env->run_dir, name);
	}
	for (size_t i = 0; i < catalog->home.count; i++) {
		SCOPED_FREE char *from =
			xasprintf(RUNDIR_SAVED "/new-%zu", (int)catalog->env->kind, i);
		SCOPED_FREE char *to = home_name(catalog, catalog->home.entries[i].name);
		struct stat about;

		if (fstatat(catalog->work, path_below(RUNDIR_WORK, from), &about,
			    AT_SYMLINK_NOFOLLOW) == 0 &&
		    output_move(catalog->env->run_dir, from, to, err) < 0)
			status = -1;
	}
	if (status < 0)
		return -1;
	file_sync(home, IGNORE_ERROR);
	output_files_release(&catalog->former);
	catalog->commits = false;
	return catalog_save(catalog, err);
}

int catalog_commit(struct catalog *catalog, const struct output_files *files, struct error *err)
{
	struct catalog next = *catalog;
	int status;

	next.home = output_files_copy(files);
	next.former = catalog->home;
	next.commits = true;
	flock(catalog->work, LOCK_EX);
	status = catalog_save(&next, err);
	output_files_release(status < 0 ? &next.home : &catalog->former);
	if (status == 0) {
		catalog->home = next.home;
		catalog->former = next.former;
		catalog->commits = true;
		status = complete_commit(catalog, err);
	}
	flock(catalog->work, LOCK_UN);
	return status;
}

/* Lists the differences between the directory and the committed files. A copy of the run directory
 * may have other times, so contents decide. */
static void find_edits(struct catalog *catalog, const char *home, struct output_files *edits)
{
	SCOPED(output_files_release) struct output_files found = { 0 };
	const struct opt_texts *patterns = catalog->env->patterns;

	output_files_list(&found, home, patterns ? patterns : &all_files, IGNORE_ERROR);
	output_files_omit(&found, OUTPUT_LINK);
	for (size_t i = 0; i < catalog->home.count; i++) {
		struct output_file gone = { catalog->home.entries[i].name, .flags = OUTPUT_GONE };

		if (!output_files_find(&found, gone.name))
			output_files_add(edits, &gone);
	}
	for (struct output_file *file = found.entries; file < found.entries + found.count; file++) {
		const struct output_file *own = output_files_find(&catalog->home, file->name);
		SCOPED_FREE char *path = path_join(home, file->name);
		SCOPED_FREE char *target = output_link_target(home, file->name);

		if (output_file_is_copy(file, own))
			continue;
		if (target)
			digest_bytes(file->digest, target, strlen(target));
		else if (digest_file(file->digest, path, IGNORE_ERROR) < 0)
			continue;
		if (!own || strcmp(own->digest, file->digest) != 0 ||
		    copy_time_set(path, own->modified_ns) < 0)
			output_files_add(edits, file);
	}
	output_files_sort(edits);
}

/* This also takes in the files of earlier releases. A missing directory is a lost copy. */
static void take_edits(struct catalog *catalog)
{
	SCOPED_FREE char *home = path_join(catalog->env->run_dir, catalog->env->home);
	SCOPED(output_files_release) struct output_files edits = { 0 };

	if (file_exists(home))
		find_edits(catalog, home, &edits);
	if (edits.count && !catalog->count)
		catalog_add(catalog, &catalog->home, "", clock_wall());
	output_files_update(&catalog->home, &edits);
	for (size_t i = 0; i < catalog->count; i++) {
		struct generation *generation = &catalog->entries[i];

		output_files_update(&generation->files, &edits);
		for (size_t k = 0; k < edits.count; k++)
			if (path_below(generation->name, edits.entries[k].name))
				generation->name[0] = '\0';
	}
}

void catalog_open(struct catalog *catalog, const struct backup_env *env)
{
	SCOPED_FREE char *work = path_join(env->run_dir, RUNDIR_WORK);
	struct error err;

	mkdir(work, 0700);
	*catalog = (struct catalog){
		.env = env,
		.path = xasprintf("%s/" RUNDIR_GENERATIONS, env->run_dir, (int)env->kind),
		.store = xasprintf("%s/" RUNDIR_SAVED, env->run_dir, (int)env->kind),
		.work = open(work, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
	};
	if (!env->resumes)
		return;
	catalog_load(catalog);
	if (catalog->commits && complete_commit(catalog, &err) < 0)
		log_warn("%s", err.text);
	else if (!env->coordinator) /* it fetches missing files from the hosts */
		take_edits(catalog);
}

bool catalog_has_outputs(const char *run_dir, bool completes)
{
	const struct backup_env env = { BACKUP_OUTPUTS, run_dir, .home = RUNDIR_OUTPUTS };
	SCOPED(catalog_release) struct catalog catalog = { 0 };
	bool has = false, had;

	catalog_open(&catalog, &env);
	catalog_load(&catalog);
	if (catalog.commits && (!completes || complete_commit(&catalog, IGNORE_ERROR) < 0))
		return false;
	had = catalog.home.count > 0;
	catalog_verify(&catalog);
	for (size_t i = 0; i < catalog.count && !has; i++) {
		struct output_files *files = &catalog.entries[i].files;

		output_files_omit(files, BACKUP_SPARE);
		had |= catalog.entries[i].places.count > 0;
		has = true;
		for (size_t k = 0; k < files->count; k++)
			has &= catalog_is_home(&catalog, &files->entries[k]);
	}
	return has || !had;
}

void catalog_release(struct catalog *catalog)
{
	catalog_clear(catalog);
	file_close(&catalog->work);
	free(catalog->entries);
	free(catalog->store);
	free(catalog->path);
}
