/* Describes which ranks of a job synchronise with each other, and how often. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_PATTERN_H
#define DSTRAIN_RUNTIME_JOB_JOB_PATTERN_H

#include "lib/plan/pattern.h"

struct choice;
struct compress_network;
struct job;
struct plan;

/* `plan` may be NULL. network->host_of is required, also if the ranks receive no links. */
struct pattern job_pattern(const struct job *job, const struct plan *plan,
			   const struct compress_network *network);
/* Likewise, for a decision of `--auto`. */
struct pattern job_pattern_chosen(const struct job *job, const struct choice *choice,
				  const struct compress_network *network);
/* Describes the strategy that `plan` was made for. */
struct pattern job_pattern_planned(const struct plan *plan);

#endif
