/* Decides whether a run may report an epsilon, and accounts for its private rounds. */
#ifndef DSTRAIN_CMD_TRAIN_ATTEMPT_TRAIN_PRIVACY_H
#define DSTRAIN_CMD_TRAIN_ATTEMPT_TRAIN_PRIVACY_H

#include <stdbool.h>
#include <stdint.h>

struct error;
struct hosts;
struct job;
struct train;

/* The privacy loss of the client that loses most. A zeroed struct means none. */
struct privacy_loss {
	double mu; /* the sensitivity of all its updates; see runtime/compress/core/privacy.h */
	double epsilon, delta;
};

/* Returns the loss of a job with private rounds that has spent `mu` up to the step `from`, and
 * trains on `hosts` up to the step `to`. */
struct privacy_loss train_privacy_loss(const struct job *job, const struct hosts *hosts, double mu,
				       uint64_t from, uint64_t to);

/* Fails if a resume would continue private rounds (sync.noise_multiplier) without noise. */
int train_privacy_keep(const struct train *train, struct error *err);
/* Withholds the epsilon, with a warning, if the recipe has secret noise but an earlier step had
 * no guarantee or other noise. `edited`: the recorded recipe is not that of the checkpoint. Call it
 * after the checkpoint has been chosen. */
void train_privacy_resume(struct train *train, bool edited);
/* Likewise if model.command has been started before. Call it before each attempt. */
void train_privacy_restart(struct train *train);
/* True if the reported epsilon covers the whole run. */
bool train_is_private(const struct train *train);

/* True if that epsilon comes from private rounds. */
bool train_counts_rounds(const struct train *train);
/* Both require that, and take a step of the current attempt. They return or store the privacy loss
 * of all attempts up to it. A private run has one attempt per process. */
double train_privacy_epsilon(const void *train, uint64_t step);
int train_privacy_record(const struct train *train, uint64_t step, struct error *err);

#endif
