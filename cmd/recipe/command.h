/* The command that a job runs on each rank: finds it in the operands, names it and checks it. */
#ifndef DSTRAIN_CMD_RECIPE_COMMAND_H
#define DSTRAIN_CMD_RECIPE_COMMAND_H

#include <stddef.h>

#include "lib/config/setting.h"

struct flags;
struct job_flags;
struct job_load;

/* Returns the index of the command's first word in the operands: 1 if they begin with a recipe,
 * otherwise 0. A single word after "--" may be either. */
size_t command_start(const struct flags *line);
/* Replaces the list `key`. */
void command_set(struct settings *recipe, const char *key, const char *const *words, size_t count,
		 struct location place);
/* Appends options, or assignments as Hydra takes them, to a stored command. Other words replace it.
 */
void command_change(struct job_load *load, const char *const *words, size_t count);
/* Sets load->command and makes the directory absolute, if the job has a command. */
void command_resolve(struct job_load *load);
/* Names a run of model.command after its script, unless the recipe has a name. */
void command_name_run(struct settings *recipe);
/* Gives a recipe without hosts as many local ranks as the launcher in model.command asks for. */
void command_default_hosts(struct settings *recipe);
/* Adds a problem, with the command line to use, if model.command, which must be set, begins with a
 * launcher such as mpirun, or with a script that cannot be executed. */
void command_check(struct job_load *load, const struct job_flags *flags);

#endif
