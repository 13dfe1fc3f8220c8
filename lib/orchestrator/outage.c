/* Decides how long to wait for a host whose link is down. */
#include "lib/orchestrator/outage.h"

#include "lib/system/sock.h"

double outage_wait(enum outage *outage, bool reachable, double silent_s, double patience_s)
{
	if (!reachable && silent_s < patience_s) {
		*outage = OUTAGE_DOWN;
		return patience_s;
	}
	if (reachable && *outage == OUTAGE_DOWN) {
		*outage = OUTAGE_BACK;
		return sock_silence(silent_s);
	}
	return 0;
}
