/* Differential privacy of the Gaussian mechanism. */
#include "runtime/compress/core/privacy.h"

#include <math.h>

enum { HALVINGS = 100 };

/* exp(a^2 / 2) times the normal probability of values above a. */
static double tail(double a)
{
	const double far = 25, root = sqrt(2 * acos(-1));

	return a < far ? exp(a * a / 2) * erfc(a / sqrt(2)) / 2 : (1 - 1 / (a * a)) / (a * root);
}

/* Phi(d/2 - e/d) - exp(e) Phi(-d/2 - e/d), rewritten as the second term would overflow. */
static double delta_of(double distance, double epsilon)
{
	double near = epsilon / distance - distance / 2, far = epsilon / distance + distance / 2;

	return erfc(near / sqrt(2)) / 2 - exp(-near * near / 2) * tail(far);
}

/* Bisection: delta increases with the distance, and decreases with epsilon. */
double privacy_distance(double epsilon, double delta)
{
	double low = 0, high = 1;

	while (delta_of(high, epsilon) < delta)
		high *= 2;
	for (int i = 0; i < HALVINGS; i++) {
		double middle = (low + high) / 2;

		*(delta_of(middle, epsilon) < delta ? &low : &high) = middle;
	}
	return low;
}

double privacy_epsilon(double distance, double delta)
{
	double low = 0, high = 1;

	if (distance <= 0 || delta_of(distance, 0) <= delta)
		return 0;
	while (delta_of(distance, high) > delta)
		high *= 2;
	for (int i = 0; i < HALVINGS; i++) {
		double middle = (low + high) / 2;

		*(delta_of(distance, middle) > delta ? &low : &high) = middle;
	}
	return high;
}
