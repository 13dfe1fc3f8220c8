/* The head of a classifier, for the strategies that use it. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_HEAD_H
#define DSTRAIN_RUNTIME_JOB_JOB_HEAD_H

#include "runtime/job/job.h"

/* Finds the head of the model, without its label counts, or fails if it has none. Zeroes *head if
 * the strategy does not use it. */
int job_head(const struct job *job, const struct model *model, struct sync_head *head,
	     struct error *err);
/* Returns the number of this rank's samples in each class, or 0 if that is less than
 * data->min_count. The caller frees the array. */
float *job_count_labels(const struct dataset *data, const struct shard *shard, size_t classes);

#endif
