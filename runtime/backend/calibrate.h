/* Measures the computation of a training step and the throughput of the compressor, which a plan
 * needs beside the links. */
#ifndef DSTRAIN_RUNTIME_BACKEND_CALIBRATE_H
#define DSTRAIN_RUNTIME_BACKEND_CALIBRATE_H

#include <stddef.h>

struct cost_codec;
struct error;
struct job;
struct model;
struct plan_env;
struct backend_env;

/* Trains for a moment without other ranks, and discards the result. *step_s: median duration of a
 * step. *outline (NULL: not wanted): that of the backend, which the caller frees. */
int calibrate(const struct backend_env *env, double *step_s, char **outline, struct error *err);

/* The same for one of `world` ranks of a job, on this machine; loads the training data. */
int calibrate_job(const struct job *job, size_t world, size_t ranks_here, double *step_s,
		  struct error *err);
/* Sets the number and size of the buckets in which the job sends the model's gradients. */
void calibrate_buckets(struct plan_env *env, const struct job *job, const struct model *model);
/* Factor by which computation slows down if `ranks_here` ranks share the CPUs of this machine. */
double calibrate_crowding(size_t ranks_here);
/* Extends the compute time of `env` by the delays that the job injects: fault.compute and
 * stragglers. */
void calibrate_faults(struct plan_env *env, const struct job *job);

/*
 * Compresses and decompresses synthetic gradients of the model's size for a moment, on `ranks_here`
 * ranks that share the processors of this host, for a training of `steps` steps. out->ratio is 0
 * where the recipe compresses nothing, or mixes low-rank factors with other compressors.
 */
void calibrate_codec(struct cost_codec *out, const struct job *job, const struct model *model,
		     size_t steps, size_t ranks_here);

#endif
