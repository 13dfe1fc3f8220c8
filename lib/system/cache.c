/* The cache directory of this user, as on provisioned hosts. */
#include "lib/system/cache.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"

char *cache_path(const char *kind, const char *name, struct error *err)
{
	const char *cache = getenv("XDG_CACHE_HOME"), *home = getenv("HOME");

	if (cache && cache[0] == '/')
		return xasprintf("%s/dstrain/%s/%s", cache, kind, name);
	if (home && home[0] == '/')
		return xasprintf("%s/.cache/dstrain/%s/%s", home, kind, name);
	error_set(err, "cannot locate the cache directory; set HOME or XDG_CACHE_HOME");
	return NULL;
}
