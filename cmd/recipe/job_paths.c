/* Finds the files that a recipe names. */
#include "cmd/recipe/job_paths.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/recipe/file_pattern.h"
#include "cmd/recipe/job_record.h"
#include "cmd/recipe/loaded_job.h"
#include "cmd/recipe/shard_files.h"

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/yaml.h"
#include "lib/rundir/rundir.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "lib/system/log.h"
#include "runtime/data/core/data.h"

void job_paths_try_recipe_directory(char **path, const char *recipe)
{
	SCOPED_FREE char *nearby = NULL;

	if (!recipe || **path == '/' || file_exists(*path))
		return;
	nearby = path_sibling(recipe, *path);
	if (file_exists(nearby)) {
		free(*path);
		*path = TAKE(nearby);
	}
}

/* True for a script that a snapshot may hold even if the file was removed. */
static bool is_in_snapshot(const struct job_load *load, char *const *path)
{
	return path == &load->job.script.file && (load->recorded || job_paths_packed_snapshot());
}

/* Replaces the patterns and folders of a row with their files. */
static int expand_row(struct job_load *load, struct setting *setting, struct opt_texts *paths,
		      bool is_data)
{
	struct file_pattern_rules rules =
		is_data ? file_pattern_rules(&load->job) : (struct file_pattern_rules){ 0 };
	SCOPED_BUF struct buf warnings = { 0 };
	bool changes = false;
	struct error err;

	rules.recipe = setting->value_location.file;
	rules.warnings = &warnings;
	if (file_pattern_expand(paths, &rules, &err) < 0) {
		problems_add(&load->problems, setting->value_location, "%s: %s", setting->key,
			     err.text);
		return -1;
	}
	log_warn_lines(warnings.data, LOG_ONCE);
	for (size_t i = 0; i < paths->count; i++)
		changes = changes || i >= setting->count ||
			  strcmp(paths->values[i], setting->values[i]) != 0;
	if (!changes)
		return 0;
	if (is_data && !load->unsettled.data.entry)
		shard_files_warn_partitions(paths->values, paths->count);
	while (setting->count)
		free(setting->values[--setting->count]);
	setting->kind = paths->count > 1 ? SETTING_LIST : setting->kind;
	for (size_t i = 0; i < paths->count; i++)
		setting_add_value(setting, paths->values[i], strlen(paths->values[i]));
	return 0;
}

/* A run records absolute paths, which become invalid when its project moves. */
static void report_unreadable(struct job_load *load, const struct setting *setting,
			      const char *path, const struct error *why)
{
	if (load->recorded && !job_record_is_set(load, setting->key) && !file_exists(path))
		problems_add(&load->problems, setting->value_location,
			     "%s: %s; if it has moved, pass --set %s=PATH", setting->key, why->text,
			     setting->key);
	else
		problems_add(&load->problems, setting->value_location, "%s: %s", setting->key,
			     why->text);
}

/* Files that a row names must exist before any worker starts. Their paths become absolute, as a run
 * may be resumed from another directory. */
static void check_row(void *arg, const char *prefix, const struct opt *row, void *params)
{
	struct job_load *load = arg;
	SCOPED_FREE char *key = xasprintf("%s.%s", prefix, row->key);
	struct setting *setting = settings_find(&load->resolved, key);
	const struct data_format *format = PART_AS(&load->job.data, struct data_format);
	bool is_data = strcmp(prefix, "data") == 0;
	bool takes_folders = is_data && format && format->folders;
	struct error err;
	uint64_t bytes;
	size_t count;
	char **paths;

	/* With data.where: hosts, each host resolves its paths. A script's recipe lacks some rows.
	 */
	if ((is_data && job_data_on_hosts(&load->job)) ||
	    (row->type == OPT_PATHS && setting && !load->deferred &&
	     expand_row(load, setting, (void *)((char *)params + row->offset), is_data) < 0))
		return;
	paths = opt_files(row, params, &count);
	for (size_t i = 0; paths && i < count; i++) {
		char *absolute;

		job_paths_try_recipe_directory(&paths[i], setting->value_location.file);
		absolute = path_absolute(paths[i]);
		if (load->deferred && !file_exists(paths[i]))
			log_info("%s: '%s' does not exist yet; it must exist when the job starts",
				 key, paths[i]);
		else if (!load->alone && row->type == OPT_PATHS && file_pattern_is(paths[i]) &&
			 !file_exists(paths[i]))
			problems_add(&load->problems, setting->value_location,
				     "%s: no file matches '%s'", key, paths[i]);
		else if (!load->alone && !is_in_snapshot(load, &paths[i]) &&
			 !((takes_folders || (is_data && load->deferred)) && folder_is(paths[i])) &&
			 file_size(&bytes, paths[i], &err) < 0)
			report_unreadable(load, setting, paths[i], &err);
		free(paths[i]);
		paths[i] = absolute;
		free(setting->values[i]);
		setting->values[i] = xstrdup(absolute);
	}
}

/* A pattern or folder of training files may include the test files. */
static void check_overlap(struct job_load *load)
{
	const struct setting *given = settings_find(&load->given, "data.train");
	const struct setting *train = settings_find(&load->resolved, "data.train");
	const struct setting *test = settings_find(&load->resolved, "data.test");
	bool pattern = false;

	for (size_t i = 0; given && test && i < given->count; i++)
		pattern =
			pattern || file_pattern_is(given->values[i]) || folder_is(given->values[i]);
	for (size_t i = 0; pattern && i < test->count; i++)
		for (size_t k = 0; k < train->count; k++)
			if (strcmp(test->values[i], train->values[k]) == 0) {
				problems_add(&load->problems, test->value_location,
					     "data.test: '%s' is also listed in data.train",
					     test->values[i]);
				return;
			}
}

/* A run records its recipe with every path. */
static void check_length(struct job_load *load)
{
	SCOPED_BUF struct buf recipe = { 0 };

	settings_print(&load->resolved, &recipe);
	if (recipe.length > YAML_BYTES)
		job_load_problem(load, "data.format",
				 "the recipe exceeds %d MiB with the paths of all its files; merge "
				 "the shards into fewer files, or shorten their paths",
				 YAML_BYTES >> 20);
}

void job_paths_resolve(struct job_load *load)
{
	job_rows(&load->job, check_row, load);
	check_overlap(load);
	check_length(load);
}

const char *job_paths_packed_snapshot(void)
{
	const char *path = getenv(RUNDIR_SNAPSHOT);
	uint64_t bytes;

	return path && file_size(&bytes, path, IGNORE_ERROR) == 0 && bytes > 0 ? path : NULL;
}
