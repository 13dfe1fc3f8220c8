/* Validates the combination of a recipe's values. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_CHECK_H
#define DSTRAIN_RUNTIME_JOB_JOB_CHECK_H

struct job;
struct problems;
struct settings;

/* The last step of job_read. Parts whose names were invalid have no entry. */
void job_check(const struct job *job, const struct settings *resolved, struct problems *problems);

#endif
