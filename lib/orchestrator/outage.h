/* Decides how long to wait for a host whose link is down. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_OUTAGE_H
#define DSTRAIN_LIB_ORCHESTRATOR_OUTAGE_H

#include <stdbool.h>

enum outage {
	OUTAGE_NONE,
	OUTAGE_DOWN, /* the host could not be reached */
	OUTAGE_BACK, /* the host is reachable again, but its connection has not resumed yet */
};

/* Given `silent_s` seconds without a message and the host's current reachability, returns the
 * silence duration at which to check again, or 0 if the host is lost. */
double outage_wait(enum outage *outage, bool reachable, double silent_s, double patience_s);

#endif
