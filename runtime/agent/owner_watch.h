/* Detects when the owner is using this machine (lib/config/owner.h). */
#ifndef DSTRAIN_RUNTIME_AGENT_OWNER_WATCH_H
#define DSTRAIN_RUNTIME_AGENT_OWNER_WATCH_H

#include <stdbool.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/config/owner.h"
#include "lib/system/child.h"

struct control_plan;
struct outbox;

/* Queries of the GPUs in CUDA_VISIBLE_DEVICES. The shell ends with this process. */
struct owner_gpu {
	bool is_waiting; /* the run has no workers here */
	struct child shell;
	double asked;	  /* clock_now of the last query */
	bool is_pending;  /* its reply has not arrived */
	bool is_free;	  /* according to the last reply */
	unsigned busy;	  /* consecutive replies that showed use, or failed */
	struct error why; /* of the last such reply */
};

/* Zeroed: there is no owner. */
struct owner_watch {
	struct owner owner;
	struct owner_load load;
	struct owner_gpu gpu;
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
