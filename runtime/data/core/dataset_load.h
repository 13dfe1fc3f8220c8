/* Loads the splits of a dataset. Parsed formats are converted once, and mapped from the cache. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_DATASET_LOAD_H
#define DSTRAIN_RUNTIME_DATA_CORE_DATASET_LOAD_H

#include <stdint.h>

struct dataset;
struct error;
struct part;

/* Either split may be NULL if it is not needed. On failure both are empty. The samples and targets
 * are read-only. */
int dataset_load(const struct part *format, uint64_t seed, struct dataset *train,
		 struct dataset *test, struct error *err);
/* Like dataset_load, but neither looks in the cache nor leaves a file there. */
int dataset_load_uncached(const struct part *format, uint64_t seed, struct dataset *train,
			  struct dataset *test, struct error *err);
/* Reads the metadata of the training split that is needed to build a model. May load the samples
 * too. */
int dataset_describe(const struct part *format, uint64_t seed, struct dataset *out,
		     struct error *err);

#endif
