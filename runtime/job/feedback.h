/* Chooses a job's error feedback, and whether the optimizer or the exchange applies momentum. A
 * recipe sets momentum on the optimizer; feedback with momentum takes it over. */
#ifndef DSTRAIN_RUNTIME_JOB_FEEDBACK_H
#define DSTRAIN_RUNTIME_JOB_FEEDBACK_H

#include <stdbool.h>

struct error;
struct exchange_params;
struct job;
struct optim_momentum;
struct problems;
struct settings;

/* Resolves job->exchange_params.feedback if it is 0 (auto). Call it after reading the recipe. */
void feedback_settle(struct job *job);
/* Like feedback_settle, for the given momentum. Returns true if the optimizer must disable its
 * momentum. */
bool feedback_adapt(struct job *job, const struct optim_momentum *momentum);
/* Like feedback_adapt, for a script's optimizer. Writes to `out` and *leaves, not to the job. */
int feedback_of_script(struct exchange_params *out, const struct job *job,
		       const struct optim_momentum *momentum, bool *leaves, struct error *err);
void feedback_check(const struct job *job, const struct settings *resolved,
		    struct problems *problems);

#endif
