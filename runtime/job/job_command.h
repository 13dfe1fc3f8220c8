/* Rules for recipes with model.command, whose script runs its own training loop. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_COMMAND_H
#define DSTRAIN_RUNTIME_JOB_JOB_COMMAND_H

struct job;
struct problems;
struct settings;

/* Returns why a command cannot have this key of other recipes, and what to do instead. */
const char *job_command_refusal(const char *key);
/* Adds a problem for a strategy or a scheme that cannot work with a command. */
void job_command_check(const struct job *job, const struct settings *resolved,
		       struct problems *problems);

#endif
