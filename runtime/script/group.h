/*
 * The worker's side of a script's torch.distributed process group: collectives, point-to-point
 * messages and a key-value store. The other end is dstrain/_group/channel.py.
 *
 * The service has its own threads, tags (NET_TAG_SCRIPT) and buffers, so that strategies may use
 * the net at the same time. Ranks may start their services at different times.
 */
#ifndef DSTRAIN_RUNTIME_SCRIPT_GROUP_H
#define DSTRAIN_RUNTIME_SCRIPT_GROUP_H

#include <stdbool.h>

#include "runtime/coll/coll.h"

struct error;
struct group_service;
struct net;

/* Serves a new socket until the script closes its end, *socket. The caller closes that end too,
 * even after a failure. Borrows the net until group_service_end, and copies `world` with its cost.
 * A net has at most one service at a time. */
int group_service_start(struct group_service **out, int *socket, struct net *net,
			const struct group *world, struct error *err);
/* Makes later float32 sums over all ranks use this order, cost, parts and algorithm, which are
 * copied. All ranks must call it between the same two collectives. */
void group_service_plan(struct group_service *service, const struct group *planned,
			enum coll_algorithm algorithm);
/* Returns the cumulative seconds in collectives. */
double group_service_times(struct group_service *service);
bool group_service_is_busy(struct group_service *service); /* a collective is running */
/* Joins the threads and frees the service, which may be NULL. Rank 0 holds the store until then, so
 * call it after a barrier. Aborts the net if a collective is still waiting for another rank. */
void group_service_end(struct group_service *service);

#endif
