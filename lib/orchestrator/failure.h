/* Detects lost workers and hosts, and determines the cause of a failure. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_FAILURE_H
#define DSTRAIN_LIB_ORCHESTRATOR_FAILURE_H

#include <stdbool.h>

#include "lib/orchestrator/supervise.h"

#define FAILURE_BLAME_S                                                                         \
	2.0		   /* time after a failure for the worker that caused it to be detected \
			    */
#define FAILURE_REAP_S 1.0 /* time for the exit status of ended workers */

struct channel;
struct error;
struct watch;

/* True if a worker that has not ended exceeds its heartbeat timeout. */
bool failure_is_silent(const struct watch *w, const struct channel *channel);
/* Checks all workers after a poll. Blocks while it asks the host of a silent one. */
void failure_detect(struct watch *w);
/* True once there is a failure, and its cause has had time to show. */
bool failure_is_certain(struct watch *w);
/* Returns FAILED or LOST, with the cause in `err`. Reports lost hosts to an elastic run. */
enum supervise_end failure_blame(struct watch *w, struct error *err);
void failure_lose(const struct watch *w, struct channel *channel); /* reports one lost host */

#endif
