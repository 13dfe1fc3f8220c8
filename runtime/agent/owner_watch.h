/* Detects when the owner is using this machine (lib/config/owner.h). */
#ifndef DSTRAIN_RUNTIME_AGENT_OWNER_WATCH_H
#define DSTRAIN_RUNTIME_AGENT_OWNER_WATCH_H

#include <stdbool.h>

#include "lib/base/buf.h"
#include "lib/config/owner.h"

struct control_plan;
struct outbox;

/* Zeroed: there is no owner. */
struct owner_watch {
	struct owner owner;
	struct owner_load load;
	double looked;	/* clock_now of the last sample */
	double used_s;	/* CPU time of other processes at that sample */
	struct buf why; /* why the owner needs the machine; empty if it is free */
};

/* Reads the owner policy from the environment, and lowers the priority of this thread and of
 * everything that it starts. */
void owner_watch_open(struct owner_watch *watch);
/* Takes a sample once a second. True if the result may have changed. */
bool owner_watch_look(struct owner_watch *watch);
/* Takes a sample and notifies the orchestrator if the owner needs the machine. Only the first
 * worker of a host reports. */
void owner_watch_report(struct owner_watch *watch, const struct control_plan *plan,
			struct outbox *outbox);

/* The service `owner`: waits until the owner does not need this machine, and then sends {}. Before
 * that, it sends {why} once if the owner does. Also ends at the end of stdin. */
int owner_watch_serve(void);

#endif
