/* Keys that --set discards when it replaces a section, as `--set compress=cat` does. */
#ifndef DSTRAIN_CMD_RECIPE_DISCARDED_H
#define DSTRAIN_CMD_RECIPE_DISCARDED_H

#include <stdbool.h>

struct job_load;

/* Call before `assignment` is applied. If it replaces a section, adds the keys that the section has
 * to load->discarded, with the section's prefix as their file. If it changes only the name, moves
 * the options of the old choice there, with the key of the name as their file. */
void discarded_add(struct job_load *load, const char *assignment);
/* Warns of the discarded keys whose values are lost, with one line for each section. */
void discarded_warn(const struct job_load *load);

#endif
