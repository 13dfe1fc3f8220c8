/* The user's cache directory, with the same layout as on provisioned hosts, and state directory. */
#ifndef DSTRAIN_LIB_SYSTEM_CACHE_H
#define DSTRAIN_LIB_SYSTEM_CACHE_H

struct error;

/* Remedy for a host whose cache directory cannot be used. */
#define CACHE_ADVICE	    "move the cache with env: {XDG_CACHE_HOME: /PATH} in the hosts file"
#define CACHE_NOEXEC_ADVICE "if the cache is mounted noexec, " CACHE_ADVICE
/* Remedy for a full cache, on any machine. */
#define CACHE_SPACE_ADVICE                                                                     \
	"free some space, or set XDG_CACHE_HOME to a directory on a larger disk (for a host, " \
	"with `env` in the hosts file)"

/* Returns the path of `name` in the cache's subdirectory `kind`; neither has to exist. Returns NULL
 * if there is no cache directory. Caller frees. */
char *cache_path(const char *kind, const char *name, struct error *err);
/* Returns the path of `name` in the state directory, or NULL if there is none. Caller frees. */
char *cache_state_path(const char *name);

#endif
