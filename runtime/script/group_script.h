/* Serves a model.script that calls dstrain.init_process_group. */
#ifndef DSTRAIN_RUNTIME_SCRIPT_GROUP_SCRIPT_H
#define DSTRAIN_RUNTIME_SCRIPT_GROUP_SCRIPT_H

#include <stdbool.h>

struct backend;
struct error;
struct group;
struct net;

/* Runs a torch.distributed script's collectives until it exits; see backend_ops.serve. */
int script_serve(struct backend *backend, struct net *net, const struct group *world,
		 bool (*stops)(void *arg), void *arg, struct error *err);

#endif
