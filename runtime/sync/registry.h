/* All synchronisation strategies. */
#ifndef DSTRAIN_RUNTIME_SYNC_REGISTRY_H
#define DSTRAIN_RUNTIME_SYNC_REGISTRY_H

#include "lib/config/registry.h"

extern const struct registry sync_strategies;

/* Reports the unused keys that are options of other strategies, and marks them as used. */
void sync_report_misplaced(struct settings *given, struct problems *problems);

#endif
