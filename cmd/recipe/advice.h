/* Warnings about valid settings that harm the result. */
#ifndef DSTRAIN_CMD_RECIPE_ADVICE_H
#define DSTRAIN_CMD_RECIPE_ADVICE_H

#include <stddef.h>

struct job_load;

/* Logs the warnings for `ranks` ranks. */
void job_load_advise(const struct job_load *load, size_t ranks);

#endif
