/* The differential privacy guarantee of a job's strategy or compression schemes. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_PRIVACY_H
#define DSTRAIN_RUNTIME_JOB_JOB_PRIVACY_H

#include <stdbool.h>
#include <stddef.h>

struct coder_span;
struct error;
struct job;
struct model;

enum job_privacy {
	JOB_NO_NOISE,	   /* nothing is differentially private */
	JOB_SEEDED_NOISE,  /* at least one private scheme has noise that others can reproduce */
	JOB_PARTIAL_NOISE, /* the noise is secret, but at least one scheme has none */
	JOB_SECRET_NOISE,
};

enum job_privacy job_privacy(const struct job *job);
/* Returns a warning if a private job has tensors that get no noise, or NULL. */
const char *job_privacy_gap(const struct job *job, const struct coder_span *spans, size_t count);

/* True if the strategy adds noise to the updates of rounds. */
bool job_has_noisy_rounds(const struct job *job);
/* Fails if such a job cannot train the model. */
int job_privacy_check(const struct job *job, const struct model *model, struct error *err);

#endif
