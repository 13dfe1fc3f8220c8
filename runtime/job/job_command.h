/* Rules for recipes with model.command, whose script runs its own training loop. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_COMMAND_H
#define DSTRAIN_RUNTIME_JOB_JOB_COMMAND_H

/* Returns why a command cannot have this key of other recipes, and what to do instead. */
const char *job_command_refusal(const char *key);

#endif
