/* Baseline of classification: always predicting the most frequent class of the training data. */
#include "runtime/data/core/majority.h"

#include <math.h>
#include <stdint.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "runtime/data/core/data.h"

struct majority majority_of(const struct dataset *train, const struct dataset *test)
{
	struct majority majority = { .accuracy = NAN };
	uint64_t *counts, right = 0;

	if (train->classes == 0 || !train->targets || !test->targets || test->count == 0)
		return majority;
	counts = xcalloc(train->classes, sizeof(*counts));
	for (size_t i = 0; i < train->count * train->labels; i++)
		counts[(size_t)train->targets[i]]++;
	for (size_t i = 0; i < train->classes; i++)
		if (counts[i] > counts[majority.class])
			majority.class = i;
	for (size_t i = 0; i < test->count * test->labels; i++)
		right += (size_t)test->targets[i] == majority.class;
	majority.accuracy = (double)right / (double)(test->count * test->labels);
	free(counts);
	return majority;
}
