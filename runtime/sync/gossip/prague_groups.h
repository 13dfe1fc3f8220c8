/* Random groups of a partial allreduce, formed as ranks finish their steps. */
#ifndef DSTRAIN_RUNTIME_PRAGUE_GROUPS_H
#define DSTRAIN_RUNTIME_PRAGUE_GROUPS_H

#include <stddef.h>

#include "runtime/sync/gossip/group_average.h"

struct prague_groups;

/* Forms groups of at most `group` ranks. A rank that is `lag` steps behind joins only the groups
 * that it starts itself. The strategy owns the result, as with sync_own. */
struct prague_groups *prague_groups_new(const struct sync_env *env, size_t group, size_t lag);

extern const struct group_rule prague_rule; /* `search` is a struct prague_groups */

#endif
