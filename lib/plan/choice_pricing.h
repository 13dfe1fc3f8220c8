/* Internal to choice_methods.c and choice_streams.c: offers of methods, and the best so far. */
#ifndef DSTRAIN_LIB_PLAN_CHOICE_PRICING_H
#define DSTRAIN_LIB_PLAN_CHOICE_PRICING_H

#include "lib/base/buf.h"
#include "lib/plan/choice_quality.h"
#include "lib/plan/plan_draft.h"

enum { PRICING_BITS = 4 }; /* per element; more hardly improve the quality */
#define PRICING_SHARE 0.03 /* of the elements that a sparse update has */

/* The ranks, their network, and the best choices so far. */
struct pricing {
	const struct choice_env *env;
	struct plan_env plan_env;
	struct plan_draft draft;
	struct partition all;
	const struct partition *islands; /* NULL: there are none */
	double sums_s;			 /* time of env->sums */
	bool timed;			 /* the compute time is known */
	struct choice best[CHOICE_LEVELS];
};

/* A method with its price, and the beginnings of its settings and summary. */
struct offer {
	struct choice_method method;
	struct buf settings, summary;
	enum cost_method way; /* COST_CHOSEN: the settings name no collective */
	struct cost cost;     /* of one exchange */
	double exposed_s;     /* per step */
	const struct plan *plan;
	bool islands;
};

/* Returns the cost model of messages with `bits` per element. */
struct cost_env pricing_quantised(const struct pricing *pricing, int bits);
/* Returns the part of a sum of gradients that the backward pass does not hide. */
double pricing_exposed(const struct pricing *pricing, double comm_s);
/* Keeps the offer if it is the best of its level. Releases its buffers. */
void pricing_consider(struct pricing *pricing, struct offer *offer);
void pricing_streams(struct pricing *pricing); /* offers CHOICE_STREAM, and above if allowed */

#endif
