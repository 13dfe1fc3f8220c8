/*
 * Applies updates to a parameter shard. Each accepted update is applied once, dampened by its
 * staleness. With `rounds`, a round's updates are applied together in worker order, so that the
 * result is independent of arrival order. Each worker may have one deferred update, which its
 * next update replaces. This module does no I/O and no locking.
 */
#ifndef DSTRAIN_RUNTIME_SYNC_SERVER_PARAM_SHARD_H
#define DSTRAIN_RUNTIME_SYNC_SERVER_PARAM_SHARD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/sync/server/dampening.h"
#include "runtime/sync/server/ledger.h"

enum param_shard_verdict { PARAM_SHARD_REFUSED, PARAM_SHARD_TAKEN, PARAM_SHARD_WAITS };

/* A filter that may reject or defer updates. */
struct param_shard_judge {
	void *arg;
	/* `own` is the coefficient that the worker reported, or NAN. */
	enum param_shard_verdict (*judge)(void *arg, size_t worker, const float *update,
					  double own);
	/* Returns true to accept a deferred update, after another update was accepted. */
	bool (*takes)(void *arg, size_t worker, const float *update);
	/* Receives the values that the worker will compute its next update from. */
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

	float *values; /* [count]; these three are borrowed */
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

/* Processes an update; the ledger then lists the replies that are due. Returns false and ignores
 * the update if it is malformed. */
bool param_shard_take(struct param_shard *shard, const struct param_shard_update *update);
/* Reports the median and maximum staleness of recently accepted updates, and the fraction
 * accepted. The results are NAN if there were no updates. */
void param_shard_report(const struct param_shard *shard, double *staleness, double *most,
			double *accepted);

#endif
