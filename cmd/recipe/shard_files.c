/* Finds the data files in a folder of shards, from their names. */
#include "cmd/recipe/shard_files.h"

#include <glob.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cmd/recipe/split_names.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/words.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "lib/system/log.h"
#include "runtime/data/text/arrow_file.h"

enum { MOST_WRAPPERS = 8 };

/* "README.md" is documentation, but "license.csv" is data. */
static bool is_documentation(const char *name)
{
	static const char *const stems[] = { "readme", "license",  "licence",  "copying",
					     "notice", "citation", "changelog" };
	static const char *const endings[] = { "", ".md", ".txt", ".rst", ".html", ".pdf", ".cff" };
	size_t stem = strcspn(name, ".");

	for (size_t i = 0; i < ARRAY_SIZE(stems); i++)
		for (size_t k = 0; split_is_word(name, stem, stems[i]) && k < ARRAY_SIZE(endings);
		     k++)
			if (strcasecmp(name + stem, endings[k]) == 0)
				return true;
	return false;
}

bool shard_files_skips(const char *path)
{
	/* Spark, Hadoop, Dask, Hugging Face Datasets, download tools, editors and Windows. */
	static const char *const patterns[] = {
		"_SUCCESS",
		"_started_*",
		"_committed_*",
		"_metadata",
		"_common_metadata",
		"*_$folder$",
		"*.crc",
		"dataset_info.json",
		"dataset_infos.json",
		"dataset_dict.json",
		"state.json",
		"cache-????????????????*.arrow",
		"*.lock",
		"*.md5",
		"*.sha256",
		"*SUMS",
		"*.yaml",
		"*~",
		"Thumbs.db",
		"desktop.ini",
		NULL,
	};
	const char *name = path_base(path);
	uint64_t bytes;

	return path_matches(name, patterns, 0) || is_documentation(name) ||
	       (file_size(&bytes, path, IGNORE_ERROR) == 0 && bytes == 0);
}

/* Returns the extension, such as "csv" for "a.csv.gz", and its length. A number is not an
 * extension. */
static const char *file_type(const char *path, size_t *length)
{
	const char *name = path_base(path), *end = name + strlen(name);

	for (const char *at = end; at > name; at--) {
		if (at[-1] != '.')
			continue;
		*length = (size_t)(end - at);
		if (!split_is_word(at, *length, "gz") && !split_is_word(at, *length, "zst") &&
		    strspn(at, "0123456789") < *length)
			return at;
		end = at - 1;
	}
	*length = 0;
	return end;
}

int shard_files_check_types(char *const *paths, size_t count, struct error *err)
{
	size_t length, other_length;
	const char *type = file_type(paths[0], &length);

	for (size_t i = 1; i < count; i++) {
		const char *other = file_type(paths[i], &other_length);

		if (other_length != length || strncasecmp(other, type, length) != 0)
			return error_set(
				err,
				"'%s' and '%s' have different file types; select the data files "
				"with a pattern such as '%.*s*%s%s'",
				paths[0], paths[i], (int)(path_base(paths[0]) - paths[0]), paths[0],
				length ? "." : "", type);
	}
	return 0;
}

/* Returns the name of the table format whose metadata is in the folder, or NULL. */
static const char *table_format(const char *folder)
{
	static const struct {
		const char *pattern, *name;
	} formats[] = { { "_delta_log", "a Delta Lake" },
			{ "metadata/*.metadata.json", "an Iceberg" },
			{ ".hoodie", "a Hudi" } };
	const char *name = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(formats) && !name; i++) {
		SCOPED_FREE char *pattern = xasprintf("%s%s", folder, formats[i].pattern);
		glob_t found = { 0 };

		if (file_exists(pattern) || glob(pattern, GLOB_NOSORT, NULL, &found) == 0)
			name = formats[i].name;
		globfree(&found);
	}
	return name;
}

int shard_files_check_table(const char *path, struct error *err)
{
	SCOPED_FREE char *folder = xstrndup(path, (size_t)(path_base(path) - path));
	const char *format;

	/* Partitions, and Iceberg's folder "data", are below the root of the table. */
	while (!(format = table_format(folder)) && folder[0]) {
		char *name;

		folder[strlen(folder) - 1] = '\0';
		name = folder + (path_base(folder) - folder);
		if (!strchr(name, '=') && strcmp(name, "data") != 0 &&
		    strcmp(name, "_delta_log") != 0)
			break;
		*name = '\0';
	}
	if (format)
		error_set(err,
			  "'%s' is %s table, which is not supported, because its folder also holds "
			  "removed rows; export the table to plain Parquet files",
			  folder[0] ? folder : ".", format);
	return format ? -1 : 0;
}

int shard_files_list(struct folder *out, const char *root, struct error *err)
{
	struct folder folder;
	size_t kept = 0;
	int status = 0;

	if (folder_list(&folder, root, err) < 0)
		return -1;
	for (size_t i = 0; i < folder.count; i++) {
		char *path = folder.paths[i];

		if (status == 0 && strstr(path + folder.root_length - 1, "/_temporary/"))
			status = error_set(err,
					   "'%s' is the output of an unfinished job; wait for the "
					   "job, or remove the folder '_temporary'",
					   path);
		if (shard_files_skips(path))
			free(path);
		else
			folder.paths[kept++] = path;
	}
	folder.count = kept;
	if (status == 0 && kept)
		status = shard_files_check_table(folder.paths[0], err);
	if (status == 0)
		status = kept ? shard_files_check_types(folder.paths, kept, err)
			      : error_set(err, "the folder '%s' has no data files", root);
	if (status == 0)
		*out = folder;
	else
		folder_release(&folder);
	return status;
}

int shard_files_check_split(const struct folder *shards, bool guess, struct error *err)
{
	const char *train = NULL, *other = NULL;
	SCOPED_FREE enum shard_split *splits =
		guess ? split_names_guess(shards->paths, shards->count, shards->root_length)
		      : split_names_find(shards->paths, shards->count, shards->root_length);

	for (size_t i = shards->count; i-- > 0;) {
		const char *path = shards->paths[i];

		if (splits[i] == SPLIT_TRAIN)
			train = path;
		else if (splits[i] != SPLIT_NONE)
			other = path;
	}
	if (!train || !other)
		return 0;
	return error_set(err,
			 "'%s' and '%s' %s to different splits; select one with a subfolder or "
			 "a pattern, or all files with '%.*s*'",
			 train, other, guess ? "may belong" : "belong", (int)shards->root_length,
			 train);
}

void shard_files_warn_partitions(char *const *paths, size_t count)
{
	const char *end = count > 1 ? path_base(paths[0]) : NULL, *start;

	if (!end || end == paths[0])
		return;
	for (start = end - 1; start > paths[0] && start[-1] != '/';)
		start--;
	if (start + strcspn(start, "=") < end && !arrow_file_is(paths[0]))
		log_warn("the partition column '%.*s' of '%s' is not read; only Parquet and Arrow "
			 "files get columns from the names of their folders",
			 (int)strcspn(start, "="), start, paths[0]);
}

size_t shard_files_subfolders(const char *path)
{
	SCOPED(folder_release) struct folder inner = folder_subfolders(path);

	return inner.count;
}

char *shard_files_unwrap(const char *path, const struct json *classes)
{
	char *found = xstrdup(path);
	bool wraps = true;

	for (size_t i = 0; wraps && i < MOST_WRAPPERS; i++) {
		SCOPED(folder_release) struct folder inner = folder_subfolders(found);

		wraps = inner.count == 1 && shard_files_subfolders(inner.paths[0]) > 0 &&
			!words_json_contain(classes, path_base(inner.paths[0]));
		if (wraps) {
			free(found);
			found = xstrdup(inner.paths[0]);
		}
	}
	return found;
}
