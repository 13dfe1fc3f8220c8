/* Supervises started workers from their hello to their exit. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_SUPERVISE_H
#define DSTRAIN_LIB_ORCHESTRATOR_SUPERVISE_H

#include "lib/orchestrator/supervise_env.h"

struct error;

/* Blocks until all workers have exited, or have left their view. For any end except DONE and
 * STOPPED, `err` has the rank and the reason. */
enum supervise_end supervise(struct supervise *s, struct error *err);

#endif
