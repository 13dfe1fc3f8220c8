/* Internal to the plan_*.c files: a list of plans under construction. Pure. */
#ifndef DSTRAIN_LIB_PLAN_PLAN_DRAFT_H
#define DSTRAIN_LIB_PLAN_PLAN_DRAFT_H

#include "lib/links/links.h"
#include "lib/plan/cost.h"
#include "lib/plan/plan.h"
#include "lib/plan/plan_layout.h"

/* Step times within this factor count as equal. */
#define PLAN_TIE 1.01

/* An order of the ranks that candidates are built on. */
struct plan_order {
	const char *name; /* "rack-major" */
	int *ranks;	  /* [world]; NULL: unavailable */
};
enum plan_order_name { ORDER_MAJOR, ORDER_INTERLEAVED, ORDER_BEST, ORDERS };

struct plan_draft {
	const struct plan_env *env;
	struct links links;   /* borrowed from `env`, except for pairs with assumed values */
	struct cost_env cost; /* cost model of the parameters, with the codec of the slowest host */
	double *rates;	      /* result of segment_index_rates */
	struct plan_layout layout;
	struct plan_order orders[ORDERS]; /* these do not depend on the order of the hosts */
	struct plan_order given;
	struct cost_measured given_network; /* cost.measured is that of ORDER_BEST */
	double compute_s, deadline;
	struct plan_list *out;
};

/* Builds the cost model and the orders, and empties `out`. Borrows `env` and `out`. */
void plan_draft_begin(struct plan_draft *draft, const struct plan_env *env, struct plan_list *out);
void plan_draft_release(struct plan_draft *draft);

bool plan_orders_equal(const struct plan_draft *draft, const struct plan_order *a,
		       const struct plan_order *b);
/* Part of `comm_s` that the fraction `overlap` of the compute time does not hide. */
double plan_exposed(const struct plan_draft *draft, double comm_s, double overlap);
/* Decrease of ln(distance from the mean) per second, for averaged weights. */
double plan_contraction_per_s(const struct plan *plan);
/* "rack1.up, 200 Mbit/s, crossed by 2 flows". Caller frees. */
char *plan_bottleneck(const struct cost_env *env, const struct cost *cost);
/* Appends a plan and takes ownership of its contents. */
void plan_list_add(struct plan_list *list, const struct plan *plan);

/* Appends the plans for bsp. */
void plan_add_bsp(struct plan_draft *draft, bool compressed);
/* Appends the best plans for ds_sync. */
void plan_add_ds_sync(struct plan_draft *draft, bool compressed);
/* Appends the best plan for ds_sync on each division of the ranks into islands. */
void plan_add_islands(struct plan_draft *draft);
/* Returns the communication time per step of a plan with islands. */
double plan_islands_comm(const struct plan_draft *draft, const struct plan *plan);
/* Appends local_sgd with an average of all ranks every consensus period, for comparison. */
void plan_add_local_sgd(struct plan_draft *draft);

#endif
