/* Step factors. The constants are fitted to the results of tests/bench/factors. */
#include "lib/plan/choice_quality.h"

#include <math.h>

/* Extra steps on four replicas, as a fraction of bsp's. */
struct drift {
	double overlap;	      /* of overlapped DS-Sync */
	double base;	      /* of an average in every step, with a delay of one step */
	double period, delay; /* for each doubling */
	double sparse;	      /* in addition, for sparse updates */
};

static const struct drift SGD = { 0.03, 0.03, 0.045, 0.04, 0.15 };
/* Each replica normalises its updates by its own, noisier gradients, which shortens them. */
static const struct drift ADAM = { 0.36, 0.28, 0.03, 0.12, 0.1 };

static const double ROUNDING = 0.011; /* extra steps with 4 bits */

/* The loss vanishes as the factors approach the size of the gradient. */
static double truncation(const struct cost_factors *factors)
{
	double omitted = 1 - (factors->left + factors->right) / factors->count;

	return 2.5 / pow((double)factors->rank, 1.25) * fmin(2 * omitted, 1);
}

static double drift_of(const struct choice_method *method, const struct drift *drift)
{
	if (method->level == CHOICE_OVERLAP)
		return drift->overlap;
	return drift->base + drift->period * log2((double)method->period) +
	       drift->delay * log2((double)method->delay) +
	       (method->level == CHOICE_SPARSE ? drift->sparse : 0);
}

/* Scales the drift of four replicas. Measured up to 8 replicas, and extrapolated above. */
static double crowd(double replicas)
{
	return replicas <= 8 ? (replicas - 1) / 3 : 7 / 3.0 * sqrt(replicas / 8);
}

double choice_factor(const struct choice_method *method, const struct choice_env *env)
{
	double factor = method->bits ? 1 + ROUNDING : 1;

	if (method->factors)
		factor += truncation(method->factors);
	if (method->level > CHOICE_QUANTISED)
		factor += crowd(method->replicas) * drift_of(method, env->adam ? &ADAM : &SGD);
	return factor;
}

/* Measured on shards that are sorted by label, which is the worst case. */
static double skewed_factor(int replicas, int period, bool adam)
{
	return (1.05 + 0.05 * crowd(replicas) * period) * (adam ? 1 + 4 * crowd(replicas) : 1);
}

/* Groups that change in every step keep the ranks close, so their distance replaces the period. */
double choice_plan_factor(const struct plan *plan, const struct plan_env *env)
{
	const struct schedule *schedule = &plan->schedule;
	const struct drift *drift = env->adam ? &ADAM : &SGD;
	bool rounds = plan->islands || plan->kind == PLAN_LOCAL_SGD;
	int replicas = plan->islands ? schedule->phase[0].groups : schedule->world;

	if (plan_is_allreduce(plan))
		return 1;
	if (env->skewed)
		return skewed_factor(replicas, rounds ? schedule->phases : 2, env->adam);
	if (rounds)
		return 1 + crowd(replicas) * (drift->base + drift->period * log2(schedule->phases));
	return 1 + crowd(replicas) * drift->base * (1 + plan->distance / 4);
}
