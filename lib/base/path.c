/* Splits file names, without accessing the file system. */
#include "lib/base/path.h"

#include <string.h>
#include <strings.h>

#include "lib/base/memory.h"

const char *path_base(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash ? slash + 1 : path;
}

char *path_parent(const char *path)
{
	size_t length = (size_t)(path_base(path) - path);

	return length ? xstrndup(path, length > 1 ? length - 1 : 1) : xstrdup(".");
}

char *path_sibling(const char *path, const char *name)
{
	return xasprintf("%.*s%s", (int)(path_base(path) - path), path, name);
}

bool path_has_suffix(const char *path, const char *suffix)
{
	size_t length = strlen(path), wanted = strlen(suffix);

	return length >= wanted && strcmp(path + length - wanted, suffix) == 0;
}

bool path_has_extension(const char *path, const char *const *extensions)
{
	size_t length = strlen(path);

	for (; *extensions; extensions++)
		if (length > strlen(*extensions) &&
		    strcasecmp(path + length - strlen(*extensions), *extensions) == 0)
			return true;
	return false;
}
