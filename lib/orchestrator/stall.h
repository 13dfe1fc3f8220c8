/* Tells stalls from progress, in training and in a stop. Enforces train.stall_timeout. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_STALL_H
#define DSTRAIN_LIB_ORCHESTRATOR_STALL_H

#include "lib/orchestrator/watch.h"

void stall_check(struct watch *w); /* call after each poll */
/* After the grace period has expired, names a rank that hangs instead of advising more time. */
void stall_explain(struct watch *w, struct error *err);
/* Call it after every poll. True while a signal would interrupt a save that a program has begun. */
bool stall_follow_stop(struct watch *w);

#endif
