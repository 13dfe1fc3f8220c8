/* Scores in the result of a run, including results that earlier versions stored. */
#ifndef DSTRAIN_LIB_RUNDIR_RESULT_H
#define DSTRAIN_LIB_RUNDIR_RESULT_H

#include <stdbool.h>

struct json;

/* True for a run of a sweep, whose test data select the winner and so are validation data. */
bool result_in_sweep(const char *dir);
/* True for a run of a sweep, and for any run that has recorded validation scores. A run that was
 * copied out of its sweep therefore keeps the label. */
bool result_is_validation(const char *dir);
/* Builds the `model` member of a result from an evaluation row of metrics.jsonl: the scores of the
 * model that eval, predict and export use. `best`: checkpoint.best selected it. Caller frees. */
struct json *result_model(const struct json *row, bool best);
/* Earlier versions wrote no `split`, and measured R2 against the mean of the training labels. Moves
 * such a value from `r2` to `r2_training_mean`. */
void result_upgrade_row(struct json *row, bool validation);
/* Like result_upgrade_row, for the result of the run in `dir`. Also adds `model`, and moves the
 * loss of the last batch from `loss` to `batch_loss`. Leaves a current result unchanged. */
void result_upgrade(struct json *result, const char *dir);

/* Returns a copy for result.json, with the best evaluation and at most 1000 evenly spaced ones.
 * Caller frees. */
struct json *result_abridged(const struct json *result);

/* Adds `epsilon_spent` to a step row, status or result, unless it is 0. */
void result_add_epsilon(struct json *to, double epsilon);
/* True if its `epsilon_spent` holds. Earlier versions stored one for noise from the seed, which
 * result_upgrade removes. `json` may be NULL. */
bool result_has_epsilon(const struct json *json);

#endif
