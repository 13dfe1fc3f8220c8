/* Builds a job's model on the device that train.device selects, after testing that device. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_DEVICE_H
#define DSTRAIN_RUNTIME_JOB_JOB_DEVICE_H

#include <stddef.h>

struct error;
struct job;
struct model;
struct model_env;

struct job_device {
	size_t index, ranks_here; /* local rank, and number of ranks on this host */
	const char *host;	  /* named in warnings; may be NULL */
	/* Shows a warning to the user. NULL for a measurement, which reserves no GPU either. */
	void (*warn)(void *arg, const char *text);
	void *warn_arg;
	size_t replicas; /* that may share the optimizer state; 0 means 1 */
};

/*
 * Builds the model on a GPU and sets env->gpu, which the caller closes. Leaves both NULL if the CPU
 * is to be used. With env->forward_only, `cuda` falls back like `auto`, so that a run can be
 * evaluated on any host.
 */
int job_device_build(struct model **out, const struct job *job, struct model_env *env,
		     const struct job_device *rank, struct error *err);

#endif
