/* Random groups of a partial allreduce, formed as ranks finish their steps. */
#ifndef DSTRAIN_RUNTIME_PRAGUE_GROUPS_H
#define DSTRAIN_RUNTIME_PRAGUE_GROUPS_H

#include <stddef.h>
#include <stdint.h>

#include "runtime/sync/gossip/group_average.h"

struct prague_groups;

/* Forms groups of at most `group` ranks. A rank that is `lag` steps behind joins only the groups
 * that it starts itself. */
struct prague_groups *prague_groups_new(int world, size_t group, size_t lag, uint64_t seed);
void prague_groups_free(struct prague_groups *groups); /* may be NULL */

extern const struct group_rule prague_rule; /* `search` is a struct prague_groups */

#endif
