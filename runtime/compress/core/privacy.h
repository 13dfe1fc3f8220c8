/*
 * Exact privacy accounting for the Gaussian mechanism: Balle and Wang, "Improving the Gaussian
 * mechanism for differential privacy", ICML 2018. Sensitivities compose as the square root of
 * the sum of their squares (Dong, Roth and Su, "Gaussian differential privacy", 2022, corollary
 * 3.3), which is much tighter than summing epsilons.
 */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_PRIVACY_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_PRIVACY_H

/* Returns the maximum sensitivity for (epsilon, delta), in standard deviations of the noise. */
double privacy_distance(double epsilon, double delta);
/* Returns epsilon for a sensitivity of `distance` standard deviations. */
double privacy_epsilon(double distance, double delta);

#endif
