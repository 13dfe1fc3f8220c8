/* Splits file names, without accessing the file system. */
#include "lib/base/path.h"

#include <fnmatch.h>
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

char *path_resolve(const char *directory, const char *path)
{
	char *whole = xasprintf("/%s/%s", path[0] == '/' ? "" : directory, path), *end = whole;

	for (const char *part = whole; *(part += strspn(part, "/"));) {
		size_t length = strcspn(part, "/");

		if (length == 2 && strncmp(part, "..", 2) == 0) {
			while (end > whole && *--end != '/')
				;
		} else if (length != 1 || *part != '.') {
			*end++ = '/';
			memmove(end, part, length);
			end += length;
		}
		part += length;
	}
	end[end == whole] = '\0';
	return whole;
}

const char *path_below(const char *directory, const char *path)
{
	size_t length = strcmp(directory, "/") == 0 ? 0 : strlen(directory);

	if (strncmp(path, directory, length) != 0 || (path[length] && path[length] != '/'))
		return NULL;
	return path + length + (path[length] == '/');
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

bool path_matches(const char *path, const char *const *patterns, int flags)
{
	while (*patterns && fnmatch(*patterns, path, flags) != 0)
		patterns++;
	return *patterns != NULL;
}

bool dotted_starts_with(const char *name, const char *parts)
{
	size_t length = strlen(parts);

	return strncmp(name, parts, length) == 0 && (!name[length] || name[length] == '.');
}

bool dotted_ends_with(const char *name, const char *parts)
{
	size_t start = strlen(name) - strlen(parts);

	return path_has_suffix(name, parts) && (start == 0 || name[start - 1] == '.');
}
