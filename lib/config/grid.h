/* A grid of settings for sweeps: each key has one or more values. */
#ifndef DSTRAIN_LIB_CONFIG_GRID_H
#define DSTRAIN_LIB_CONFIG_GRID_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/setting.h"

struct error;

/* Adds "KEY=A,B". Commas separate values if `separable`; otherwise they are part of the value, and
 * only "[A],[B]" gives several values. */
int grid_add(struct settings *grid, const char *assignment, bool separable, struct error *err);
/* Returns the number of combinations, or SIZE_MAX on overflow. */
size_t grid_count(const struct settings *grid);
/* Returns an entry's value in combination i. The last key varies fastest. */
const char *grid_value(const struct settings *grid, size_t entry, size_t i);
/* Returns a file name such as "lr=0.1,batch=64" from the keys with several values. Caller frees. */
char *grid_name(const struct settings *grid, size_t i);

#endif
