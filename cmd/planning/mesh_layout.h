/* Plans the section `parallel` of a recipe for given ranks. The result, a layout, is the member
 * "layout" of plan.json; see dstrain-parallel(5). */
#ifndef DSTRAIN_CMD_PLANNING_MESH_LAYOUT_H
#define DSTRAIN_CMD_PLANNING_MESH_LAYOUT_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct fault_params;
struct job_load;
struct json;
struct links;
struct model;

/* All pointers are borrowed. */
struct mesh_request {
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

/* Returns the layout, which the caller frees. Fails if the model does not fit the hosts. */
struct json *mesh_layout_plan(const struct mesh_request *request, struct error *err);
/* Builds, without memory, the part of the model whose replicas exchange most slowly. */
int mesh_layout_slowest_part(struct model **out, const struct job_load *load,
			     const struct json *layout, struct error *err);

#endif
