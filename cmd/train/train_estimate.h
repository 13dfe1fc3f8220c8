/* The choices of `auto` that are made before the launch, from links that are already known. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_ESTIMATE_H
#define DSTRAIN_CMD_TRAIN_TRAIN_ESTIMATE_H

#include <stdbool.h>

struct choice;
struct train;

/* Returns the fewest ranks that `--auto` may continue with; 0: no host may be left out. */
int train_estimate_fewest(const struct train *train);
/* Returns true and sets *out if the job is predicted to be faster on fewer hosts. Returns false if
 * that cannot be determined quickly. */
bool train_estimate_hosts(struct train *train, struct choice *out);
/* If the strategy is named and compress.scheme is `auto`, puts a scheme into the recipe. */
void train_estimate_scheme(struct train *train);

#endif
