/* The measurements of an `--auto` run: the step time and the step factor of each setting that it
 * has used. The search prefers these to the predictions of the cost model and the table. Pure. */
#ifndef DSTRAIN_LIB_PLAN_CHOICE_MEMORY_H
#define DSTRAIN_LIB_PLAN_CHOICE_MEMORY_H

#include "lib/plan/choice_env.h"

struct choice_memory *choice_memory_new(const struct choice_env *env);
void choice_memory_free(struct choice_memory *memory);

/* Later measurements are of this choice, which was priced with `slowdown` (see choice_env). */
void choice_memory_enter(struct choice_memory *memory, const struct choice *choice,
			 double slowdown);
/* Adds a sample of the time per step, of which `compute_s` is undisturbed computation. Returns
 * true if it completes a first reliable time or the final one, or lowers that time by much. */
bool choice_memory_time(struct choice_memory *memory, double step_s, double compute_s);
void choice_memory_factor(struct choice_memory *memory, double factor);
/* Call after measuring env->links. If they have really changed, forgets all times and returns
 * true. `step_s` is the present time of a step. */
bool choice_memory_links(struct choice_memory *memory, const struct choice_env *env, double step_s);

/* Returns the time per step that the choice in force does not compute; NAN: not yet reliable. */
double choice_memory_wait(const struct choice_memory *memory);
/* True if less communication has failed to shorten the steps, as on a busy machine. */
bool choice_memory_doubts(const struct choice_memory *memory);

/* The remaining functions do nothing if env->memory is NULL. */

/* Corrects the predicted step_s and factor of a choice. */
void choice_memory_correct(struct choice *choice, const struct choice_env *env);
/* Returns a multiplier of the choice's time. It exceeds 1 if the choice measured no faster than a
 * safer one, or if it is untried and there are doubts. The last change tries nothing riskier. */
double choice_memory_handicap(const struct choice *choice, const struct choice_env *env);

#endif
