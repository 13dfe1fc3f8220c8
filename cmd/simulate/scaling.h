/* Relative time of a step by number of slots, for the same global batch. */
#ifndef DSTRAIN_CMD_SIMULATE_SCALING_H
#define DSTRAIN_CMD_SIMULATE_SCALING_H

#include <stddef.h>

struct error;
struct hosts;
struct simulate_flags;

/* Both return [most + 1] numbers, of which [0] is not used; caller frees. */
double *scaling_usual(size_t most);
/* Uses the planner's predictions for --links, filling the hosts in order. Returns NULL on error. */
double *scaling_planned(size_t most, const struct hosts *hosts, const struct simulate_flags *flags,
			struct error *err);

#endif
