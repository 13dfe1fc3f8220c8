/* Whether a job's compression schemes give a differential privacy guarantee. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_PRIVACY_H
#define DSTRAIN_RUNTIME_JOB_JOB_PRIVACY_H

#include <stddef.h>

struct coder_span;
struct job;

enum job_privacy {
	JOB_NO_NOISE,	   /* no scheme is differentially private */
	JOB_SEEDED_NOISE,  /* at least one private scheme has noise that others can reproduce */
	JOB_PARTIAL_NOISE, /* the noise is secret, but at least one scheme has none */
	JOB_SECRET_NOISE,
};

enum job_privacy job_privacy(const struct job *job);
/* Returns a warning if a private job has tensors that get no noise, or NULL. */
const char *job_privacy_gap(const struct job *job, const struct coder_span *spans, size_t count);

#endif
