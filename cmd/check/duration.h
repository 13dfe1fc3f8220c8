/* Estimates how long a language model trains, from its samples and this machine's speed. */
#ifndef DSTRAIN_CMD_CHECK_DURATION_H
#define DSTRAIN_CMD_CHECK_DURATION_H

#include <stddef.h>

struct dataset;
struct hosts;
struct job_load;
struct json;

/* Briefly measures this machine. `load` has built its model. Returns NULL for models without
 * transformer blocks; otherwise the caller frees the result. */
struct json *duration_estimate(const struct job_load *load, const struct dataset *train,
			       const struct dataset *test, const struct hosts *hosts,
			       size_t replicas);
void duration_print(const struct json *estimate, size_t ranks);

#endif
