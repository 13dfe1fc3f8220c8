/* Divides a model into shared tensors, which match sync.only, and private tensors. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_PRIVATE_H
#define DSTRAIN_RUNTIME_JOB_JOB_PRIVATE_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct job;
struct model;

bool job_selects_tensors(const struct job *job); /* the recipe sets sync.only */
bool job_shares(const struct job *job, const char *tensor);
bool job_has_private(const struct job *job, const struct model *model);
size_t job_shared_count(const struct job *job, const struct model *model); /* parameters */
/* Returns an outline of the shared tensors, which become contiguous, or of the private tensors,
 * which keep their offsets. */
struct model *job_outline_tensors(const struct job *job, const struct model *model, bool shared);
/* For planning. Takes ownership of `model`, and returns it or an outline of its shared tensors. */
struct model *job_shared_part(const struct job *job, struct model *model);
/* Fails if a pattern of sync.only matches none of the model's tensors. */
int job_private_match(const struct job *job, const struct model *model, struct error *err);

#endif
