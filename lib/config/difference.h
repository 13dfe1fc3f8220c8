/* Differences between recipes. */
#ifndef DSTRAIN_LIB_CONFIG_DIFFERENCE_H
#define DSTRAIN_LIB_CONFIG_DIFFERENCE_H

#include <stddef.h>

struct settings;

/* Adds a list to `out` for each key whose value differs between the recipes. The list has the value
 * in each recipe ("256, 128"), or "" where the key is missing. */
void settings_differences(const struct settings *const *recipes, size_t count,
			  struct settings *out);
/* Returns the shortest suffix that distinguishes `key` from the other `keys`: "lr" for
 * "train.optimizer.lr". Points into `key`. */
const char *settings_short_key(const struct settings *keys, const char *key);

#endif
