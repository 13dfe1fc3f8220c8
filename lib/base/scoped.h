/*
 * Releases a local variable when its block ends: `SCOPED_FREE char *path = path_join(dir, name);`.
 *
 * Initialise the variable where it is declared, and never jump past it with goto or case. To pass
 * the value on, use TAKE or buf_take. Release locks, processes and anything whose order matters
 * with explicit calls.
 */
#ifndef DSTRAIN_LIB_BASE_SCOPED_H
#define DSTRAIN_LIB_BASE_SCOPED_H

#include <dirent.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"

#define SCOPED_FREE __attribute__((cleanup(scoped_free))) /* a pointer from malloc, or NULL */
#define SCOPED_BUF  __attribute__((cleanup(buf_release))) /* a struct buf */
#define SCOPED_JSON __attribute__((cleanup(scoped_json))) /* a struct json *, or NULL */
#define SCOPED_DIR  __attribute__((cleanup(scoped_dir)))  /* a DIR *, or NULL */
/* A struct that holds only memory: `SCOPED(settings_release) struct settings keys = { 0 };`. */
#define SCOPED(release) __attribute__((cleanup(release)))

/* Returns the value of a pointer variable and sets the variable to NULL. */
#define TAKE(variable) ((__typeof__(variable))scoped_take(&(variable)))

/* `variable` is the address of a pointer of any type, so it is accessed with memcpy. */
static inline void *scoped_take(void *variable)
{
	void *value, *null = NULL;

	memcpy(&value, variable, sizeof(value));
	memcpy(variable, &null, sizeof(null));
	return value;
}

static inline void scoped_free(void *variable)
{
	free(scoped_take(variable));
}

static inline void scoped_json(struct json **variable)
{
	json_free(*variable);
}

static inline void scoped_dir(DIR **variable)
{
	if (*variable)
		closedir(*variable);
}

#endif
