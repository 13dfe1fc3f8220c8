/* The recipe key `env`: variables for the user's program, as "NAME=value", or as "NAME" if the
 * value is a secret that comes from dstrain's own environment. */
#ifndef DSTRAIN_CMD_RECIPE_VARIABLES_H
#define DSTRAIN_CMD_RECIPE_VARIABLES_H

#include "lib/config/opt.h"
#include "lib/config/setting.h"

struct error;
struct hosts;
struct job_load;

/* Adds an entry to the list `env`, or replaces the one with the same name. */
void variables_set(struct settings *recipe, const char *entry, struct location place);
/* Makes `env` such a list if it is a mapping, and moves the leading assignments of a recipe file's
 * command into it. Call it before flags are applied. */
void variables_read(struct settings *recipe, struct problems *problems);
/* Adds the values of --env and the leading assignments of a command line, and checks all names. */
void variables_complete(struct settings *recipe, const struct opt_texts *flags,
			struct problems *problems);
/* Adds all variables to `out` as "NAME=value", and has the secret values masked (mask.h). Fails if
 * one of these is not set. */
int variables_resolve(struct opt_texts *out, const struct job_load *load, struct error *err);
/* Warns of secrets that would be stored, and of variables that the hosts override. */
void variables_warn(const struct job_load *load, const struct hosts *hosts);
/* After a failure, logs well-known variables that are set here but did not reach a host. */
void variables_advise(const struct job_load *load, const struct hosts *hosts);

#endif
