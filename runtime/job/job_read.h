/* Reads a recipe into a job, and validates it. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_READ_H
#define DSTRAIN_RUNTIME_JOB_JOB_READ_H

struct error;
struct job;
struct problems;
struct settings;

/* Expands a recipe's shorthand forms, so that --set can extend them. */
void job_expand(struct settings *given);

/*
 * Reads a complete recipe. Adds errors, including unknown keys, to `problems`. `resolved`
 * receives every key with its effective value and is itself a valid recipe. Release `job` even
 * after errors.
 */
void job_read(struct job *job, struct settings *given, struct settings *resolved,
	      struct problems *problems);
/* Reads a resolved recipe from text. Release `job` even after an error. */
int job_parse(struct job *job, const char *recipe, struct error *err);
void job_release(struct job *job);

#endif
