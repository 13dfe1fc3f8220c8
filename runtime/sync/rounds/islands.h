/* Islands: groups of ranks on fast links that sum their gradients exactly in every step, and so act
 * as one replica. The first rank of each, its leader, communicates with the other islands. */
#ifndef DSTRAIN_RUNTIME_SYNC_ROUNDS_ISLANDS_H
#define DSTRAIN_RUNTIME_SYNC_ROUNDS_ISLANDS_H

#include "lib/plan/groups.h"
#include "runtime/sync/core/strategy.h"

enum islands_kind { ISLANDS_NONE, ISLANDS_HOSTS, ISLANDS_PLANNED };

extern const char *const islands_names[]; /* NULL-terminated, for option tables */

/* With ISLANDS_NONE, every rank is an island. A zeroed struct is valid. */
struct islands {
	struct partition partition; /* the caller releases it */
	struct group own;	    /* this rank's island, for the background thread */
	struct group leaders;	    /* for the background thread; valid if own.index is 0 */
};

/* Returns the groups of the plan if they are the islands, otherwise NULL. */
const struct partition *islands_planned(enum islands_kind kind, const struct sync_env *env);
struct islands islands_new(enum islands_kind kind, const struct sync_env *env);
/* Returns the island's weight in a mean over the leaders, which averages 1. Measured shares are
 * known only from the first step on. */
double islands_part(const struct islands *islands, const struct sync_env *env);
/* Replaces the mean gradient of this rank's samples with that of its island's samples. */
int islands_average(const struct islands *islands, const struct sync_env *env,
		    const struct buckets *batch, struct error *err);
/* Sends x[count] from the leader to the rest of its island. */
int islands_broadcast(const struct islands *islands, const struct sync_env *env, float *x,
		      size_t count, struct error *err);

#endif
