/*
 * Places a model on a mesh of ranks: replicas, each a ring of pipeline stages, each a group of
 * members that split its matrices. Stage 0 has the embedding and the head. Pure, except that the
 * search reads the clock.
 */
#ifndef DSTRAIN_LIB_PLAN_MESH_H
#define DSTRAIN_LIB_PLAN_MESH_H

#include "lib/plan/mesh_env.h"

/* Lists the best mesh for each number of stages. The first is the fastest that fits, or else the
 * one that lacks the least memory. The list is empty if there are too few ranks or blocks. */
void mesh_plan(struct mesh_list *out, const struct mesh_env *env);
void mesh_list_release(struct mesh_list *list);

#endif
