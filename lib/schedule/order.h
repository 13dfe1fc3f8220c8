/* Job order: first jobs that the user has prioritised, then some that have waited too long, then
 * the rest in the policy's order. */
#ifndef DSTRAIN_LIB_SCHEDULE_ORDER_H
#define DSTRAIN_LIB_SCHEDULE_ORDER_H

#include "lib/schedule/policy.h"

const struct schedule_policy *order_policy(const struct schedule_env *env);

double order_rank(const struct schedule_policy *policy, const struct schedule_job *job);

/* Negative if `a` precedes `b`, ignoring aging; 0 if they tie and were submitted together. */
int order_compare(const struct schedule_policy *policy, const struct schedule_job *a,
		  const struct schedule_job *b);

/* A job in the order. */
struct order_place {
	const struct schedule_job *job;
	double rank;
	bool turn; /* promoted now because it has waited too long */
};

/* Sets `rank` and `turn`, and sorts. `taken` slots are already used by promoted jobs. */
void order_sort(struct order_place *places, size_t count, const struct schedule_env *env,
		size_t taken);

/* True for a job that has waited too long, until its turn ends. */
bool order_is_aged(const struct schedule_policy *policy, const struct schedule_job *job);

#endif
