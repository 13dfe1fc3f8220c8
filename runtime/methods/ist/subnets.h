/* The training backend for independent subnet training. */
#ifndef DSTRAIN_RUNTIME_METHODS_IST_SUBNETS_H
#define DSTRAIN_RUNTIME_METHODS_IST_SUBNETS_H

#include <stddef.h>

struct backend;
struct backend_env;
struct error;
struct job;
struct job_memory;
struct memory_env;
struct model;
struct model_env;

struct ist_params {
	size_t period;
};

int subnets_new(struct backend **out, const struct backend_env *env, struct error *err);
/* Implements job_memory_at. */
int subnet_job_memory(struct job_memory *out, const struct job *job, const struct model_env *whole,
		      const struct memory_env *env, struct error *err);
/* Fails if the model cannot be divided among the ranks. */
int subnet_job_check_model(const struct job *job, const struct model *whole, size_t ranks,
			   struct error *err);

#endif
