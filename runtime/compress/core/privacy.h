/*
 * Exact differential privacy of the Gaussian mechanism: Balle and Wang, "Improving the Gaussian
 * mechanism for differential privacy", ICML 2018. Several messages compose to one whose difference
 * is the root of the sum of their squared differences (Dong, Roth and Su, "Gaussian differential
 * privacy", 2022, corollary 3.3), which is much less than the sum of their epsilons.
 */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_PRIVACY_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_PRIVACY_H

/* Maximum difference of two messages for (epsilon, delta), in standard deviations of the noise. */
double privacy_distance(double epsilon, double delta);
/* The epsilon for messages that differ by `distance` standard deviations. */
double privacy_epsilon(double distance, double delta);

#endif
