/* The input files that determine the trained model: data, tokenizer, and pretrained and initial
 * weights. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_INPUTS_H
#define DSTRAIN_RUNTIME_JOB_JOB_INPUTS_H

#include <stddef.h>

struct job;

struct job_input {
	char key[32];	  /* "data.train.images" */
	const char *path; /* borrowed from the job */
};

/* The caller frees the array. */
struct job_input *job_inputs_list(struct job *job, size_t *count);

#endif
