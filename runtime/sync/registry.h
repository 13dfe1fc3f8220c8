/* All synchronisation strategies. */
#ifndef DSTRAIN_RUNTIME_SYNC_REGISTRY_H
#define DSTRAIN_RUNTIME_SYNC_REGISTRY_H

#include "lib/config/registry.h"

extern const struct registry sync_strategies;

/* Reports the unused keys that are options of other strategies, and marks them as used. */
void sync_report_misplaced(struct settings *given, struct problems *problems);
/* Reports options of the strategy that contradict each other. Its entry may be NULL. */
void sync_report_conflicts(const struct part *strategy, const struct settings *resolved,
			   struct problems *problems);
/* Adds the missing keys that the named strategy implies. Its own scheme applies unless another is
 * named. */
void sync_add_implied(struct settings *given);

#endif
