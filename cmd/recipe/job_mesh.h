/* Applies a layout (cmd/planning/mesh_layout.h) to the section `parallel` of a job. */
#ifndef DSTRAIN_CMD_RECIPE_JOB_MESH_H
#define DSTRAIN_CMD_RECIPE_JOB_MESH_H

#include <stdbool.h>

struct job_load;
struct json;
struct settings;

/* Returns true if the recipe asks for stages or for split matrices. */
bool job_mesh_is_wanted(const struct job_load *load);
/* Removes the blocks and order of a stored recipe if --set parallel.stages contradicts them. */
void job_mesh_drop_stale(struct settings *given);
/* Writes a layout to load->job, but not to the recipe. With NULL, restores the recipe's values. */
void job_mesh_apply(struct job_load *load, const struct json *layout);

#endif
