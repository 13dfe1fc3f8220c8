/* Continues a command without its lost hosts (on_failure: continue). The other workers are told to
 * drop those ranks, and their scripts keep running; see dstrain/_group/survivors.py. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_DROP_H
#define DSTRAIN_LIB_ORCHESTRATOR_DROP_H

#include <stdbool.h>

struct watch;

/* Call it once a failure is certain. Returns true if the run continues, and clears the failure. */
bool drop_lost(struct watch *w);
/* Drops the hosts that their owners have reclaimed, unless the script saves on a signal. */
void drop_reclaimed(struct watch *w);
/* True if a restart now would repeat steps, and is therefore left to the next checkpoint. */
bool drop_defers_restart(const struct watch *w);

#endif
