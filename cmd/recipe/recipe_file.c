/* Finds the recipe that an operand names. */
#include "cmd/recipe/recipe_file.h"

#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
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

int recipe_file_reject(const char *path, struct problems *problems)
{
	static const char *const extensions[] = { ".csv", ".tsv",    ".data",  ".npy",	   ".npz",
						  ".svm", ".libsvm", ".jsonl", ".parquet", ".xlsx",
						  ".bin", ".gz",     ".zst",   "-ubyte",   NULL };
	const struct location location = { .file = "dstrain: error" };
	bool script = path_has_suffix(path, ".py");
	SCOPED_FREE char *yaml = xasprintf("%s.yaml", path);

	if (problems->count == 0 && file_exists(yaml)) {
		problems_add(problems, location, "'%s' is not a recipe; did you mean '%s'?", path,
			     yaml);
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
