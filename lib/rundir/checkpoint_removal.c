/* Removes and replaces checkpoints, but never the files that users have added. */
#include "lib/rundir/checkpoint_removal.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/manifest.h"
#include "lib/checkpoint/names.h"
#include "lib/system/file.h"
#include "lib/system/owned.h"

#define PRUNED ".dstrain-pruned"

/* The files of a checkpoint whose manifest is missing or damaged. */
static const char *const usual_names[] = {
	CHECKPOINT_MANIFEST,
	CHECKPOINT_MANIFEST FILE_TEMPORARY,
	CHECKPOINT_MANIFEST ".tmp",
	"@(model|optimizer|shared).safetensors",
	CHECKPOINT_SCRIPT,
	"rank-" OWNED_NUMBER ".@(safetensors|pt)",
	"private-*-" OWNED_NUMBER ".safetensors",
};

static char *literal_pattern(const char *name)
{
	struct buf pattern = { 0 };

	for (; *name; name++)
		buf_addf(&pattern, "\\%c", *name);
	return buf_take(&pattern);
}

/* Patterns for owned_remove; free them with argv_free. */
static char **names_new(const char *dir)
{
	SCOPED(manifest_release) struct manifest manifest = { 0 };
	bool listed = manifest_parse(&manifest, dir, IGNORE_ERROR) == 0;
	size_t count = listed ? manifest.file_count : ARRAY_SIZE(usual_names);
	char **names = xcalloc(count + 2, sizeof(*names));

	for (size_t i = 0; i < count; i++)
		names[i] =
			listed ? literal_pattern(manifest.files[i].name) : xstrdup(usual_names[i]);
	names[count] = xstrdup(CHECKPOINT_MANIFEST);
	return names;
}

bool checkpoint_is_owned(const char *dir)
{
	SCOPED(manifest_release) struct manifest manifest = { 0 };
	struct stat about;

	return owned_is_marked(dir, CHECKPOINT_KIND) ||
	       (lstat(dir, &about) == 0 && S_ISDIR(about.st_mode) &&
		manifest_parse(&manifest, dir, IGNORE_ERROR) == 0);
}

bool checkpoint_is_pruned(const char *dir)
{
	SCOPED_FREE char *path = path_join(dir, PRUNED);

	return file_exists(path);
}

int checkpoint_remove(const char *dir, struct error *err)
{
	const char *kind = owned_is_marked(dir, CHECKPOINT_KIND) ? CHECKPOINT_KIND : NULL;
	char **names = names_new(dir);
	int status = owned_remove(dir, kind, (const char *const *)names, err);

	argv_free(names);
	return status;
}

/* The user's files keep their path, so their directory gets a note instead of another name. */
int checkpoint_prune(const char *dir, const char *temporary, struct error *err)
{
	char **names = names_new(dir), *note = path_join(dir, PRUNED);
	int status;

	if (!owned_has_others(dir, (const char *const *)names) &&
	    checkpoint_remove(temporary, err) == 0) {
		status = file_rename(dir, temporary, err) < 0 ? -1
							      : checkpoint_remove(temporary, err);
	} else {
		status = file_write_unsynced(note, "", 0, err) < 0 ? -1
								   : checkpoint_remove(dir, err);
		if (status > 0)
			error_set(err,
				  "removed the checkpoint in '%s', and kept the other files there",
				  dir);
	}
	argv_free(names);
	free(note);
	return status;
}

static int move_file(const char *from_dir, const char *to_dir, const char *name, struct error *err)
{
	SCOPED_FREE char *from = path_join(from_dir, name), *to = path_join(to_dir, name);

	return file_rename(from, to, err);
}

/* Moves the files into a directory that has files of the user's; the manifest comes last. */
static int merge(const struct manifest *manifest, const char *temporary, const char *dir,
		 struct error *err)
{
	SCOPED_FREE char *note = path_join(dir, PRUNED);

	for (size_t i = 0; i < manifest->file_count; i++)
		if (move_file(temporary, dir, manifest->files[i].name, err) < 0)
			return -1;
	if (move_file(temporary, dir, CHECKPOINT_MANIFEST, err) < 0)
		return -1;
	unlink(note);
	return file_sync(dir, err);
}

int checkpoint_install(const struct manifest *manifest, const char *temporary, const char *dir,
		       struct error *err)
{
	struct stat about;
	int status;

	if (lstat(dir, &about) == 0 && !S_ISDIR(about.st_mode))
		return error_set(
			err, "'%s' exists and was not created by dstrain; move or rename it", dir);
	status = checkpoint_remove(dir, err);
	if (status < 0)
		return -1;
	return status == 0 ? file_rename(temporary, dir, err)
			   : merge(manifest, temporary, dir, err);
}
