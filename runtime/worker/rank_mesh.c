/* The groups of a rank that holds a part of the model. */
#include "runtime/worker/rank_mesh.h"

#include <stdlib.h>

#include "lib/base/memory.h"
#include "runtime/transport/transport.h"

/* Group ids. Groups along different axes share no pair of ranks, so their ids may be equal. */
enum { STAGES = 1 << 13, EVERYONE, STATISTICS };

static struct group group_along(const struct rank_mesh *mesh, enum axis axis)
{
	return (struct group){ .ranks = mesh->line[axis],
			       .count = (int)mesh->position.count[axis],
			       .index = (int)mesh->position.index[axis] };
}

void rank_mesh_init(struct rank_mesh *mesh, const struct job *job, struct net *all)
{
	int world = net_world(all), rank = net_rank(all);

	mesh->position = job_position(job, (size_t)rank, (size_t)world);
	for (enum axis axis = 0; axis < AXES; axis++)
		mesh->line[axis] = job_line(job, &mesh->position, axis);
	mesh->stages = group_along(mesh, AXIS_STAGE);
	mesh->stages.id = STAGES;
	mesh->members = group_along(mesh, AXIS_TENSOR);
	mesh->ranks = xcalloc((size_t)world, sizeof(*mesh->ranks));
	mesh->everyone = group_world(mesh->ranks, world, rank);
	mesh->all = mesh->replicas = all;
	if (!job_divides_model(job))
		return;
	mesh->everyone.id = EVERYONE;
	mesh->replicas =
		net_subset(all, mesh->line[AXIS_REPLICA], (int)mesh->position.count[AXIS_REPLICA]);
}

int rank_mesh_sum(void *mesh, float *x, size_t count, struct error *err)
{
	const struct rank_mesh *own = mesh;
	struct group stages = own->stages, members = own->members;

	stages.id = members.id = STATISTICS; /* the communication thread may be the caller */
	if (coll_allreduce(own->all, &members, COLL_FLAT, x, count, err) < 0)
		return -1;
	return coll_allreduce(own->all, &stages, COLL_FLAT, x, count, err);
}

void rank_mesh_release(struct rank_mesh *mesh)
{
	if (mesh->replicas != mesh->all)
		net_close(mesh->replicas);
	free(mesh->ranks);
	for (enum axis axis = 0; axis < AXES; axis++)
		free(mesh->line[axis]);
	*mesh = (struct rank_mesh){ 0 };
}
