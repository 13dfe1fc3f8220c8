/* Behaviour that differs for recipes with `version: 1`, which must keep training as they did. The
 * tables are frozen: new strategies and schemes do not appear in them. */
#ifndef DSTRAIN_RUNTIME_JOB_VERSION1_H
#define DSTRAIN_RUNTIME_JOB_VERSION1_H

#include <stdbool.h>

struct part;

/* Returns true if the strategy weighted ranks by their sample counts in version 1. The other
 * strategies weighted all ranks equally. */
bool version1_weighs_ranks(const struct part *strategy);
/* Returns true if the scheme has default error feedback now, but had none in version 1. */
bool version1_lacks_feedback(const struct part *scheme);

#endif
