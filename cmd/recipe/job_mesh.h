/*
 * Plans the section `parallel` of a recipe for given ranks. The result, a layout, is the member
 * "layout" of plan.json; see dstrain-parallel(5).
 */
#ifndef DSTRAIN_CMD_RECIPE_JOB_MESH_H
#define DSTRAIN_CMD_RECIPE_JOB_MESH_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct fault_params;
struct job_load;
struct json;
struct links;
struct model;
struct settings;

/* All pointers are borrowed. */
struct job_mesh {
	struct job_load *load;
	const struct links *links; /* hosts without speeds count as equally fast */
	const int *host_of;	   /* [world] */
	size_t world;
	const struct fault_params *faults; /* of these ranks */
	size_t ranks_here; /* without speeds, times this machine as one with so many ranks; 0: no */
	bool uses_all;	   /* no rank may be spare */
	bool elastic;
	double search_s;
};

/* Returns true if the recipe asks for stages or for split matrices. */
bool job_mesh_is_wanted(const struct job_load *load);
/* Removes the blocks and order of a stored recipe if --set parallel.stages contradicts them. */
void job_mesh_drop_stale(struct settings *given);
/* Returns the layout, which the caller frees. Fails if the model does not fit the hosts. */
struct json *job_mesh_plan(const struct job_mesh *request, struct error *err);
/* Writes a layout to load->job, but not to the recipe. With NULL, restores the recipe's values. */
void job_mesh_apply(struct job_load *load, const struct json *layout);
/* Builds, without memory, the part of the model whose replicas exchange most slowly. */
int job_mesh_slowest_part(struct model **out, const struct job_load *load,
			  const struct json *layout, struct error *err);

#endif
