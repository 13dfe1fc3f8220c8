/* The user's cache and state directories, by the XDG Base Directory Specification. */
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

char *cache_state_path(const char *name)
{
	const char *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");

	if (state && state[0] == '/')
		return xasprintf("%s/dstrain/%s", state, name);
	if (home && home[0] == '/')
		return xasprintf("%s/.local/state/dstrain/%s", home, name);
	return NULL;
}
