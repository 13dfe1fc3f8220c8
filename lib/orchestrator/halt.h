/* Stops a run early, on request, on a signal or at a time limit, and enforces the grace period. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_HALT_H
#define DSTRAIN_LIB_ORCHESTRATOR_HALT_H

#include <stdbool.h>

#include "lib/protocol/trial.h"

struct error;

#define HALT_GRACE_S 30.0 /* without --grace */

/* Set the first three fields and zero the rest. */
struct halt {
	double usual_s;	 /* default grace period */
	bool launched;	 /* the run executes launched programs instead of training */
	bool patient;	 /* a stop waits for a save; cleared by a request that has a time limit */
	bool holding;	 /* graceful stop: finish the step, save a checkpoint and exit */
	bool abort;	 /* stop immediately */
	double deadline; /* end of the grace period, while holding */
	double grace_s;	 /* grace period that set the deadline */
	struct trial trial; /* estimated checkpoint transfer time */
	double ends;	    /* time at which the training time limit expires; 0: no limit */
	double signalled;   /* time of the last signal; 0: none */
};

/* Handles a pending signal (stop.h). Before training begins, any signal aborts the run; afterwards,
 * only a second interrupt within a second does. */
void halt_take_signal(struct halt *halt, bool begun);
/* Handles a stop request. A grace_s of NAN selects the default, as Ctrl-C does. */
void halt_ask(struct halt *halt, bool begun, double grace_s, bool now);
/* Begins a graceful stop, as for a change of hosts. Never makes the deadline later. */
void halt_pause(struct halt *halt, double grace_s);
/* True, with the reason, on request or if the grace period leaves workers only time to exit. */
bool halt_aborts(const struct halt *halt, struct error *err);
/* True if all ranks must pause, on request or at the time limit. */
bool halt_is_due(const struct halt *halt);
double halt_leave_s(const struct halt *halt); /* time for workers to exit, while holding */

#endif
