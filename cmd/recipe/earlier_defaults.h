/* Completes the recipe of a run that an earlier version stored. */
#ifndef DSTRAIN_CMD_RECIPE_EARLIER_DEFAULTS_H
#define DSTRAIN_CMD_RECIPE_EARLIER_DEFAULTS_H

struct settings;

/* A run records every key, so one that lacks a key predates it, and keeps its earlier behaviour.
 * The added settings borrow `path`. */
void keep_earlier_defaults(struct settings *recorded, const char *path);

#endif
