/* Predicts the peak memory of a rank. All figures are bytes, and exclude the data. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_MEMORY_H
#define DSTRAIN_RUNTIME_JOB_JOB_MEMORY_H

#include <stdbool.h>

#include "runtime/job/job_parallel.h"

struct model;
struct model_env;

struct memory_env {
	struct position position; /* zeroed: the only rank */
	bool gpu, elastic;
};

struct job_memory {
	double weights, gradient;
	double slots; /* optimizer state */
	double arena; /* activations */
	double sync;  /* arrays of the strategy and the compression, and buffers between stages */
	double messages; /* in flight at the peak; depends on timing */
	double elastic;	 /* the weights that an elastic run keeps during an average */
	double process;	 /* code, stacks and small buffers */

	double host, gpu;  /* the rank's totals */
	double frozen;	   /* weights that the ranks of a host share; on a GPU, part of `gpu` */
	double checkpoint; /* at most, for a copy that is made if there is room; not part of `host`
			    */
};

/* `model` is the rank's part, and may be plan_only. */
struct job_memory job_memory(const struct job *job, const struct model *model,
			     const struct memory_env *env);
/* Plans the part at env->position first. `whole` describes the data; see job_model_env. */
int job_memory_at(struct job_memory *out, const struct job *job, const struct model_env *whole,
		  const struct memory_env *env, struct error *err);

#endif
