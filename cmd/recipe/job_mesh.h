/* Checks the section `parallel` of a job, and applies a layout (cmd/planning/mesh_layout.h). */
#ifndef DSTRAIN_CMD_RECIPE_JOB_MESH_H
#define DSTRAIN_CMD_RECIPE_JOB_MESH_H

#include <stdbool.h>

struct job_load;
struct json;
struct model_env;
struct settings;

/* Returns true if the recipe asks for stages or for split matrices. */
bool job_mesh_is_wanted(const struct job_load *load);
/* Removes the blocks and order of a stored recipe if --set parallel.stages contradicts them. */
void job_mesh_drop_stale(struct settings *given);
/* Adds a problem and returns false if the model cannot be divided as the recipe requests. */
bool job_mesh_check(struct job_load *load, const struct model_env *whole);
/* Writes a layout to load->job, but not to the recipe. With NULL, restores the recipe's values. */
void job_mesh_apply(struct job_load *load, const struct json *layout);

#endif
