/* The rules for jobs whose strategy is a solver (runtime/methods/solver/solver.h). The functions do
 * nothing for other jobs. */
#ifndef DSTRAIN_RUNTIME_METHODS_SOLVER_JOB_SOLVER_H
#define DSTRAIN_RUNTIME_METHODS_SOLVER_JOB_SOLVER_H

struct buf;
struct error;
struct job;
struct model;
struct settings;
struct solver;

const struct solver *job_solver(const struct job *job); /* NULL: none */
/* Adds the solver's number of iterations and evaluation interval, unless they are given. */
void job_solver_defaults(struct settings *given);
/* Fails if the solver does not suit the model or its loss. */
int job_solver_check_model(const struct job *job, const struct model *model, struct error *err);
/* Lists the keys that differ from their defaults, but have no effect on a solver. */
void job_solver_unused(const struct job *job, const struct settings *resolved, struct buf *out);

#endif
