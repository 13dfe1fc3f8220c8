/* The cache directory of this user, as on provisioned hosts. */
#ifndef DSTRAIN_LIB_SYSTEM_CACHE_H
#define DSTRAIN_LIB_SYSTEM_CACHE_H

struct error;

/* Remedy for a host whose cache directory cannot be used. */
#define CACHE_ADVICE "move the cache with env: {XDG_CACHE_HOME: /PATH} in the hosts file"

/* Path of `name` in the folder `kind` of the cache; neither has to exist. NULL: there is no
 * directory for caches. Caller frees. */
char *cache_path(const char *kind, const char *name, struct error *err);

#endif
