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

static const struct drift SGD = { 0.03, 0.03, 0.045, 0.11, 0.15 };
/* Each replica normalises its updates by its own, noisier gradients, which shortens them. */
static const struct drift ADAM = { 0.36, 0.28, 0.03, 0.12, 0.1 };

/* The rounding error falls with the number of levels. */
static double quantisation(int bits)
{
	return bits == 0 ? 0 : 0.2 / pow(exp2(bits - 1) - 1, 1.5);
}

static double drift_of(const struct choice_method *method, const struct drift *drift)
{
	if (method->level == CHOICE_OVERLAP)
		return drift->overlap;
	return drift->base + drift->period * log2((double)method->period) +
	       drift->delay * log2((double)method->delay) +
	       (method->level == CHOICE_SPARSE ? drift->sparse : 0);
}

double choice_factor(const struct choice_method *method, const struct choice_env *env)
{
	double replicas = method->replicas, factor = 1;
	/* Measured up to 8 replicas, and extrapolated above. */
	double crowd = replicas <= 8 ? (replicas - 1) / 3 : 7 / 3.0 * sqrt(replicas / 8);

	for (int rank = 0; rank < env->world; rank++)
		factor += quantisation(method->rank_bits ? method->rank_bits[rank] : method->bits) /
			  env->world;
	if (method->level > CHOICE_QUANTISED)
		factor += crowd * drift_of(method, env->adam ? &ADAM : &SGD);
	return factor;
}
