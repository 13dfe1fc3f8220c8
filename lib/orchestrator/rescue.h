/*
 * Writes a checkpoint from the state that workers retain between two views. This needs no data,
 * script or connection between hosts, so it works even when no new view can start.
 */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_RESCUE_H
#define DSTRAIN_LIB_ORCHESTRATOR_RESCUE_H

#include <stdbool.h>
#include <stdint.h>

struct collect;
struct control_server;
struct error;
struct survivors;

struct rescue {
	struct survivors *survivors;
	struct collect *collect;
	struct control_server *server; /* served during the rescue; may be NULL */
	bool replicated;	       /* if false, the checkpoint averages the ranks' weights */
	uint64_t step;		       /* checkpoint step */
	double elapsed_s;
};

/* Shuts the workers down afterwards; an unresponsive worker keeps waiting as an orphan. A signal
 * cancels the rescue. */
int rescue_run(const struct rescue *rescue, struct error *err);

#endif
