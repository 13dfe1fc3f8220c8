/* The rules for jobs with independent subnet training. */
#ifndef DSTRAIN_RUNTIME_METHODS_IST_SUBNET_JOB_H
#define DSTRAIN_RUNTIME_METHODS_IST_SUBNET_JOB_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/job/job.h"

struct job_memory;
struct memory_env;
struct subnet;

/* Samples per evaluation pass. Each pass costs a collective per layer. */
enum { JOB_IST_TEST_BATCH = 512 };

/* A shallow copy of a job, whose whole model is one subnet. It must not be moved. */
struct job_subnet {
	struct job job;
	struct sync_strategy strategy;
};

bool job_trains_subnets(const struct job *job);
void job_subnet_init(struct job_subnet *out, const struct job *job, struct subnet *subnet);
/* Implements job_memory_at. */
int job_ist_memory(struct job_memory *out, const struct job *job, const struct model_env *whole,
		   const struct memory_env *env, struct error *err);
/* Renames sync.local_steps to sync.period. */
void job_ist_expand(struct settings *given);
/* Fails if the model cannot be divided among the ranks. Passes for other strategies. */
int job_ist_check_model(const struct job *job, const struct model *whole, size_t ranks,
			struct error *err);

#endif
