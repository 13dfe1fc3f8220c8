/* Step factors, fitted to `tests/bench/auto factors`. */
#include "lib/plan/choice_quality.h"

#include <math.h>

static double quantisation(int bits)
{
	return bits == 0 || bits >= 8 ? 0 : 0.01;
}

/* Extra steps on four replicas. */
static double drift(const struct choice_method *method, bool adam)
{
	double doublings = log2((double)method->period);

	if (method->level == CHOICE_OVERLAP)
		return adam ? 0.35 : 0.05;
	return adam ? 0.3 + 0.05 * doublings : 0.05 + 0.04 * doublings;
}

double choice_factor(const struct choice_method *method, const struct choice_env *env)
{
	double replicas = method->replicas;
	double crowd = replicas <= 8 ? (replicas - 1) / 3 : 7 / 3.0 * sqrt(replicas / 8);

	if (method->level <= CHOICE_QUANTISED)
		return 1 + quantisation(method->bits);
	return 1 + quantisation(method->bits) + crowd * drift(method, env->adam);
}
