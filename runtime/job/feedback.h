/* Chooses the kind of error feedback of a job, and the owner of its momentum: recipes set both in
 * their usual places, and feedback with momentum replaces the optimizer's. */
#ifndef DSTRAIN_RUNTIME_JOB_FEEDBACK_H
#define DSTRAIN_RUNTIME_JOB_FEEDBACK_H

#include <stdbool.h>

struct error;
struct exchange_params;
struct job;
struct optim_momentum;
struct problems;
struct settings;

/* Called after all parts are read: sets job->exchange_params.feedback, which was 0 for auto. */
void feedback_settle(struct job *job);
/* The same for an optimizer with this momentum. True: the optimizer has to leave it out. */
bool feedback_adapt(struct job *job, const struct optim_momentum *momentum);
/* The same for the optimizer of a script, without a change of the job. */
int feedback_of_script(struct exchange_params *out, const struct job *job,
		       const struct optim_momentum *momentum, bool *leaves, struct error *err);
void feedback_check(const struct job *job, const struct settings *resolved,
		    struct problems *problems);

#endif
