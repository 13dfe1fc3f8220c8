/* Finds the recipe that an operand names. */
#include "cmd/recipe/recipe_file.h"

#include <dirent.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/suggest.h"
#include "lib/config/opt.h"
#include "lib/config/setting.h"
#include "lib/system/file.h"
#include "lib/system/program.h"

char *recipe_file_find(const char *name)
{
	/* Installed, and in the source tree. */
	static const char *const places[] = { "../share/dstrain/recipes", "../recipes" };
	const char *ending = strstr(name, ".yaml") ? "" : ".yaml";
	char *path = NULL;

	for (size_t i = 0; !path && i < ARRAY_SIZE(places); i++) {
		SCOPED_FREE char *place = xasprintf("%s/%s%s", places[i], name, ending);

		if (!strchr(name, '/') && !file_exists(name))
			path = program_relative(place);
	}
	return path ? path : xstrdup(name);
}

/* Returns the YAML file with the most similar name in the same directory, or NULL. Caller frees.
 * Names are compared without their extensions, which would make all short names similar. */
static char *find_similar(const char *path)
{
	static const char *const extensions[] = { ".yaml", ".yml", NULL };
	const char *base = path_base(path), *near;
	SCOPED_FREE char *parent = path_parent(path), *stem = xstrdup(base);
	SCOPED(opt_texts_release) struct opt_texts stems = { 0 };
	SCOPED_DIR DIR *dir = opendir(parent);

	if (path_has_extension(stem, extensions))
		*strrchr(stem, '.') = '\0';
	for (const struct dirent *entry; dir && (entry = readdir(dir));) {
		if (!path_has_extension(entry->d_name, extensions) ||
		    !setting_is_text(entry->d_name))
			continue;
		opt_texts_add(&stems, entry->d_name);
		*strrchr(stems.values[stems.count - 1], '.') = '\0';
	}
	near = suggest(stem, (const char *const *)stems.values, stems.count);
	for (size_t i = 0; near && extensions[i]; i++) {
		SCOPED_FREE char *similar =
			xasprintf("%.*s%s%s", (int)(base - path), path, near, extensions[i]);

		if (file_exists(similar))
			return xstrdup(similar);
	}
	return NULL;
}

int recipe_file_reject(const char *path, struct problems *problems)
{
	static const char *const extensions[] = { ".csv", ".tsv",    ".data",  ".npy",	   ".npz",
						  ".svm", ".libsvm", ".jsonl", ".parquet", ".xlsx",
						  ".bin", ".gz",     ".zst",   "-ubyte",   NULL };
	const struct location location = { .file = "dstrain: error" };
	bool script = path_has_suffix(path, ".py");
	SCOPED_FREE char *yaml = xasprintf("%s.yaml", path);
	SCOPED_FREE char *similar = file_exists(path) ? NULL : find_similar(path);

	if (problems->count == 0 && file_exists(yaml)) {
		problems_add(problems, location, "'%s' is not a recipe; did you mean '%s'?", path,
			     yaml);
		return -1;
	}
	if (similar) {
		problems_add(problems, location, "'%s' does not exist; did you mean '%s'?", path,
			     similar);
		return -1;
	}
	if (!(script || path_has_extension(path, extensions)) || !file_exists(path))
		return 0;
	problems_release(problems);
	if (script)
		problems_add(problems, location,
			     "'%s' is a script, not a recipe; to run it unchanged: dstrain run -- "
			     "python3 %s",
			     path, shell_path(path).text);
	else
		problems_add(problems, location,
			     "'%s' is a data file, not a recipe; create a recipe for it with "
			     "`dstrain init %s`",
			     path, shell_path(path).text);
	return -1;
}
