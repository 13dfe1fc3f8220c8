/* Builds a job's model. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_MODEL_H
#define DSTRAIN_RUNTIME_JOB_JOB_MODEL_H

#include <stddef.h>

#include "runtime/model/model.h"

struct coder_span;
struct dataset;
struct error;
struct job;

/* Returns the model environment for a dataset; the caller fills in the rest. */
struct model_env job_model_env(const struct job *job, const struct dataset *dataset);
/* Sets the batch size per pass in *env, for at most `samples` per rank and step. */
void job_set_batch(const struct job *job, size_t samples, struct model_env *env);

int job_model_new(struct model **out, const struct job *job, const struct model_env *env,
		  struct error *err);
/* Builds the undivided model without memory, for its tensors and sizes. */
int job_model_outline(struct model **out, const struct job *job, const struct dataset *dataset,
		      struct error *err);
/* Returns one span per tensor. The caller frees the array. */
struct coder_span *job_spans(const struct model *model, size_t *count);

#endif
