/* Describes a job to the planner, before a run and during it. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_PLAN_H
#define DSTRAIN_RUNTIME_JOB_JOB_PLAN_H

#include <stddef.h>

struct job;
struct model;
struct plan;
struct plan_env;

/* Fills in the planner inputs that come from the job and its model. Needs env->world. */
void job_plan_inputs(const struct job *job, const struct model *model, struct plan_env *env);
/* Adds what only a script knows: its optimizer, and whether its gradients can be summed. */
void job_plan_outline(const char *outline, struct plan_env *env);
/* Returns the number of slow steps after which the ranks replace `plan`, which is zeroed if the run
 * has none. Returns 0 if they must keep it. */
size_t job_replan_steps(const struct job *job, const struct plan *plan);

#endif
