/* Jobs with `sync: auto` and `compress: auto`, whose ranks choose their strategy as they train. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_AUTO_H
#define DSTRAIN_RUNTIME_JOB_JOB_AUTO_H

#include <stdbool.h>
#include <stddef.h>

struct choice_env;
struct error;
struct job;
struct model;

enum { JOB_FEW_SAMPLES = 16 }; /* fewer per rank give poor statistics for batch normalisation */

/* For job_read. If both keys are `auto`, sets job->sync to sync_adaptive. */
void job_auto_read(struct job *job);
/* Returns true if compress.scheme is `auto`, with any strategy. */
bool job_chooses_scheme(const struct job *job);
/* Fills in the inputs of choice_search that come from the job, for `bytes` of parameters. The
 * caller adds the ranks, the network, the compute times and the steps. */
void job_choice_inputs(const struct job *job, double bytes, struct choice_env *env);
/* Like job_choice_inputs, for a known model. Needs env->world. */
void job_choice_model(const struct job *job, const struct model *model, struct choice_env *env);
/* Likewise, for the tensors that one rank exchanges. */
void job_choice_factors(const struct model *model, struct choice_env *env);
/* Briefly times matrix products, and returns the speed of a rank's threads. */
double job_flops_per_s(const struct job *job, size_t ranks_here);
/* Fills in the length of the run and of an epoch; 0: unknown. */
void job_choice_steps(const struct job *job, size_t steps, size_t epoch_steps,
		      struct choice_env *env);

/* Sets *out to `job` with the strategy and scheme of choice.settings. It borrows everything
 * else. Release it with job_chosen_release, also after an error. */
int job_chosen(struct job *out, const struct job *job, const char *settings, struct error *err);
void job_chosen_release(struct job *job);

#endif
