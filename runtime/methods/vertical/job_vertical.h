/* Jobs whose hosts hold different columns of the same rows (sync.strategy: fedbcd). */
#ifndef DSTRAIN_RUNTIME_METHODS_VERTICAL_JOB_VERTICAL_H
#define DSTRAIN_RUNTIME_METHODS_VERTICAL_JOB_VERTICAL_H

#include <stdbool.h>

struct job;
struct problems;
struct settings;

bool job_is_vertical(const struct job *job);
/* Reports data or a model that the strategy cannot use. */
void job_vertical_check(const struct job *job, const struct settings *resolved,
			struct problems *problems);

#endif
