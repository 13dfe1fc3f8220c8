/* Chooses a job's error feedback, and whether the optimizer or the exchange applies momentum. A
 * recipe sets momentum on the optimizer; feedback with momentum takes it over. Also chooses whether
 * `bsp` compresses gradients or updates, and replaces the job's strategy for the latter. */
#ifndef DSTRAIN_RUNTIME_JOB_FEEDBACK_H
#define DSTRAIN_RUNTIME_JOB_FEEDBACK_H

#include <stdbool.h>

struct buf;
struct compress_conditions;
struct error;
struct job;
struct optim_momentum;
struct problems;
struct settings;

/* Resolves job->exchange_params.feedback if it is 0 (auto). Call it after reading the recipe. */
void feedback_settle(struct job *job);
/* Like feedback_settle, for a script's optimizer. `adaptive`: it scales its steps by statistics of
 * the gradients, and can run separately on each rank. Sets *leaves if it must drop its momentum. */
int feedback_of_script(struct job *job, const struct optim_momentum *momentum, bool adaptive,
		       bool *leaves, struct error *err);
/* Appends a warning and a remedy if the scheme does not suit the job under these conditions. */
void feedback_advise(const struct job *job, const struct compress_conditions *conditions,
		     struct buf *out);
/* Returns true if all ranks are known to have equal weights, even before a script has described its
 * optimizer. */
bool feedback_is_replicated(const struct job *job);
void feedback_check(const struct job *job, const struct settings *resolved,
		    struct problems *problems);

#endif
