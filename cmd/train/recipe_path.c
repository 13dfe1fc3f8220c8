/* Recipes that come with dstrain, by name. */
#include "cmd/train/recipe_path.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/system/file.h"
#include "lib/system/program.h"

char *recipe_path(const char *name)
{
	/* Installed, and in the source tree. */
	static const char *const places[] = { "../share/dstrain/recipes", "../recipes" };
	const char *ending = strstr(name, ".yaml") ? "" : ".yaml";
	char *path = NULL;

	for (size_t i = 0; !path && i < ARRAY_SIZE(places); i++) {
		char *place = xasprintf("%s/%s%s", places[i], name, ending);

		if (!strchr(name, '/') && !file_exists(name))
			path = program_relative(place);
		free(place);
	}
	return path ? path : xstrdup(name);
}
