/* Baseline of classification: always predicting the most frequent class of the training data. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_MAJORITY_H
#define DSTRAIN_RUNTIME_DATA_CORE_MAJORITY_H

#include <stddef.h>

struct dataset;

struct majority {
	size_t class;
	double accuracy; /* on the test data; NAN: no classes, no test data, or texts */
};

struct majority majority_of(const struct dataset *train, const struct dataset *test);

#endif
