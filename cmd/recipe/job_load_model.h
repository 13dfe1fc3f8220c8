/* Builds the model of a loaded job, and checks the recipe against it. */
#ifndef DSTRAIN_CMD_RECIPE_JOB_LOAD_MODEL_H
#define DSTRAIN_CMD_RECIPE_JOB_LOAD_MODEL_H

#include <stdbool.h>
#include <stddef.h>

struct dataset;
struct error;
struct job_load;
struct model;

/* Builds the per-rank model for samples like `data`, without allocating activations. On failure,
 * adds to load->problems and returns NULL. The caller must call model_free before releasing `load`.
 */
struct model *job_load_model(struct job_load *load, const struct dataset *data, size_t ranks);
/* Like job_load_model, for the recipe's own data. Returns -1 if the data cannot be read; sets
 * *model to NULL if the model is invalid. */
int job_load_build(struct job_load *load, size_t ranks, struct model **model, struct error *err);
/* Returns false after adding the model's problems to load->problems. Skips the check if it would
 * require reading all samples, unless there are compress.rules to check or load->small_data is set.
 */
bool job_load_has_model(struct job_load *load, size_t ranks);
/* Checks the recipe against the model in load->outline. */
int job_load_check_outline(struct job_load *load, struct error *err);

#endif
