/* Folders and glob patterns that stand for lists of files. */
#include "cmd/recipe/file_pattern.h"

#include <glob.h>
#include <string.h>

#include "cmd/recipe/shard_files.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/config/recipe.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "runtime/data/core/data.h"
#include "runtime/job/job.h"

enum { NATURAL_VERSION = 4 }; /* first data.version with natural order */

bool file_pattern_is(const char *path)
{
	return strpbrk(path, "*?[") != NULL;
}

/* A run with data.where: hosts records its patterns, so their files and order must not change. */
struct file_pattern_rules file_pattern_rules(const struct job *job)
{
	const struct data_format *format = PART_AS(&job->data, struct data_format);
	const struct opt *version = format ? recipe_option(format->entry.options, "version") : NULL;
	size_t number =
		version ? *(size_t *)(void *)((char *)job->data.params + version->offset) : 0;
	struct file_pattern_rules rules = { .folders = format && !format->folders,
					    .natural = job->params.version != 1 &&
						       !job_data_on_hosts(job) };

	if (version)
		rules.natural = number >= NATURAL_VERSION;
	return rules;
}

static int add_path(struct opt_texts *out, const char *path, const struct file_pattern_rules *rules,
		    struct error *err)
{
	SCOPED(folder_release) struct folder shards = { 0 };
	struct error guess;

	if (!rules->folders || !folder_is(path)) {
		opt_texts_add(out, path);
		return 0;
	}
	if (shard_files_list(&shards, path, err) < 0 ||
	    shard_files_check_split(&shards, !rules->warnings, err) < 0)
		return -1;
	if (rules->warnings && shard_files_check_split(&shards, true, &guess) < 0)
		buf_addf(rules->warnings, "reading all of '%s', although %s\n", path, guess.text);
	for (size_t i = 0; i < shards.count; i++)
		opt_texts_add(out, shards.paths[i]);
	return 0;
}

/* A pattern that ends in an extension, such as "*.md", selects exactly what it matches. */
static int add_matches(struct opt_texts *out, const char *pattern,
		       const struct file_pattern_rules *rules, struct error *err)
{
	bool filters = rules->natural && pattern[strlen(pattern) - 1] == '*';
	size_t first = out->count;
	glob_t found = { 0 };
	int status = 0;

	if (glob(pattern, 0, NULL, &found) == 0) {
		if (rules->natural)
			folder_sort(found.gl_pathv, found.gl_pathc);
		for (size_t i = 0; status == 0 && i < found.gl_pathc; i++)
			if (!filters || !shard_files_skips(found.gl_pathv[i]))
				status = add_path(out, found.gl_pathv[i], rules, err);
	}
	globfree(&found);
	if (status == 0 && rules->natural && rules->folders && out->count > first)
		status = shard_files_check_table(out->values[first], err);
	if (status == 0 && filters && rules->folders && out->count > first)
		status = shard_files_check_types(out->values + first, out->count - first, err);
	return status;
}

/* Adds nothing if there is no such file. */
static int add_name(struct opt_texts *out, const char *name, const struct file_pattern_rules *rules,
		    struct error *err)
{
	if (file_exists(name))
		return add_path(out, name, rules, err);
	return file_pattern_is(name) ? add_matches(out, name, rules, err) : 0;
}

static int add_files(struct opt_texts *out, const char *name,
		     const struct file_pattern_rules *rules, struct error *err)
{
	size_t before = out->count;
	int status = add_name(out, name, rules, err);

	if (status == 0 && out->count == before && rules->recipe && name[0] != '/') {
		SCOPED_FREE char *nearby = path_sibling(rules->recipe, name);

		status = add_name(out, nearby, rules, err);
	}
	if (out->count == before)
		opt_texts_add(out, name);
	return status;
}

int file_pattern_expand(struct opt_texts *paths, const struct file_pattern_rules *rules,
			struct error *err)
{
	struct opt_texts found = { 0 };

	for (size_t i = 0; i < paths->count; i++)
		if (add_files(&found, paths->values[i], rules, err) < 0) {
			opt_texts_release(&found);
			return -1;
		}
	opt_texts_release(paths);
	*paths = found;
	return 0;
}
