/* Majority-class baseline: always predicting the most frequent training class. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_MAJORITY_H
#define DSTRAIN_RUNTIME_DATA_CORE_MAJORITY_H

#include <stddef.h>

struct dataset;

struct majority {
	size_t class;
	double accuracy; /* on the test split; NAN for regression, tokens or no test data */
};

struct majority majority_of(const struct dataset *train, const struct dataset *test);

#endif
