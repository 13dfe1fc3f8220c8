/* Shows where Python scripts are when a run waits for them, and enforces train.stall_timeout. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_STALL_H
#define DSTRAIN_LIB_ORCHESTRATOR_STALL_H

struct error;
struct watch;

void stall_check(struct watch *w); /* call after each poll */
/* After the grace period has expired, names a rank that hangs instead of advising more time. */
void stall_explain(struct watch *w, struct error *err);

#endif
