/* The job that trains one subnet, and a rank's requirements for it. */
#ifndef DSTRAIN_RUNTIME_METHODS_IST_SUBNET_JOB_H
#define DSTRAIN_RUNTIME_METHODS_IST_SUBNET_JOB_H

#include <stddef.h>

#include "runtime/job/job.h"

struct job_memory;
struct memory_env;
struct subnet;

/* Samples per evaluation pass. Each pass costs a collective per layer. */
enum { SUBNET_TEST_BATCH = 512 };

/* A shallow copy of a job, whose whole model is one subnet. It must not be moved. */
struct subnet_job {
	struct job job;
	struct sync_strategy strategy;
};

void subnet_job_init(struct subnet_job *out, const struct job *job, struct subnet *subnet);
/* Implements job_memory_at. */
int subnet_job_memory(struct job_memory *out, const struct job *job, const struct model_env *whole,
		      const struct memory_env *env, struct error *err);
/* Fails if the model cannot be divided among the ranks. */
int subnet_job_check_model(const struct job *job, const struct model *whole, size_t ranks,
			   struct error *err);

#endif
