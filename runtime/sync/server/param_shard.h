/*
 * Updates of a parameter shard: each is applied once, dampened by its staleness, unless it is
 * refused; or all updates of a round at once, in the order of the workers, so that the sum has the
 * same bits in any order of arrival. One update of each worker may wait until others are applied;
 * the worker's next one replaces it. No I/O and no lock.
 */
#ifndef DSTRAIN_RUNTIME_SYNC_SERVER_PARAM_SHARD_H
#define DSTRAIN_RUNTIME_SYNC_SERVER_PARAM_SHARD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/sync/server/dampening.h"
#include "runtime/sync/server/ledger.h"

enum param_shard_verdict { PARAM_SHARD_REFUSED, PARAM_SHARD_TAKEN, PARAM_SHARD_WAITS };

/* Filter that may refuse updates. */
struct param_shard_judge {
	void *arg;
	/* `own`: the worker's report on itself; NAN: none. */
	enum param_shard_verdict (*judge)(void *arg, size_t worker, const float *update,
					  double own);
	/* True if a waiting update is accepted, after another was. */
	bool (*takes)(void *arg, size_t worker, const float *update);
	/* The worker's next update is computed from these values. */
	void (*replied)(void *arg, size_t worker, const float *values);
};

enum { PARAM_SHARD_RECENT = 64 };

struct param_shard {
	size_t count;
	float scale; /* factor on every update, before dampening */
	struct dampening dampening;
	bool rounds;
	const struct param_shard_judge *judge; /* NULL: accepts all; borrowed */
	struct ledger ledger;
	uint64_t *version; /* number of applied updates; borrowed, as restored from a checkpoint */
	uint64_t *waiting; /* [workers] 1 + the version from which the waiting update was computed;
			      0: none. Borrowed; used with a judge only */

	float *values; /* [count]; these three are owned */
	float *held;   /* [workers * count], if `rounds` or judged */
	float *update; /* [count], the update being applied */

	double recent[PARAM_SHARD_RECENT]; /* ring buffer of staleness; NAN: refused */
	size_t noted;
};

struct param_shard_update {
	size_t worker;
	uint64_t clock, version; /* worker's clock, and version of the weights that it used */
	double own;
	const void *floats; /* [count], unaligned */
};

/* Called after all members but the last group are set. */
void param_shard_init(struct param_shard *shard);
/* Afterwards the ledger names the updates to answer; false: the update is malformed and was
 * ignored. */
bool param_shard_take(struct param_shard *shard, const struct param_shard_update *update);
/* Over recent updates: median and maximum staleness of those accepted, and their fraction. NAN:
 * there were none. */
void param_shard_report(const struct param_shard *shard, double *staleness, double *most,
			double *accepted);
void param_shard_release(struct param_shard *shard);

#endif
