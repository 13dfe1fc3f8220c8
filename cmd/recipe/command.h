/* The command that a job runs on each rank: finds it in the operands, names it and checks it. */
#ifndef DSTRAIN_CMD_RECIPE_COMMAND_H
#define DSTRAIN_CMD_RECIPE_COMMAND_H

#include <stddef.h>

#include "lib/config/setting.h"

struct flags;
struct job_flags;
struct job_load;
struct opt_texts;

/* Returns the index of the command's first word in the operands: 1 if they begin with a recipe,
 * otherwise 0. A single word after "--" may be either. */
size_t command_start(const struct flags *line);
/* Replaces the list `key`. */
void command_set(struct settings *recipe, const char *key, const char *const *words, size_t count,
		 struct location place);
/* Returns the command as one line for a shell. Caller frees. */
char *command_describe(const struct opt_texts *command);
/* Names a run of model.command after its script, unless the recipe has a name. */
void command_name_run(struct settings *recipe);
/* Adds a problem, with the command line to use, if model.command begins with a launcher such as
 * torchrun, or with a script that cannot be executed. */
void command_check(struct job_load *load, const struct job_flags *flags);

#endif
