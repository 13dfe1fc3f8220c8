/*
 * Writes a checkpoint from the state that workers have kept between two views. It needs no data,
 * no script and no connection between hosts, so it also works when no view can start.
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
	struct control_server *server; /* served meanwhile; may be NULL */
	bool replicated;	       /* else the checkpoint gets the mean of the ranks' weights */
	uint64_t step;		       /* of the checkpoint */
	double elapsed_s;
};

/* Dismisses the workers afterwards; one that did not answer keeps waiting as an orphan. A signal
 * cancels it. */
int rescue_run(const struct rescue *rescue, struct error *err);

#endif
