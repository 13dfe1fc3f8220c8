/* Relative time of a step by number of slots, for the same global batch. */
#ifndef DSTRAIN_CMD_SIMULATE_SCALING_H
#define DSTRAIN_CMD_SIMULATE_SCALING_H

#include <stddef.h>

struct error;
struct hosts;

/* A job on the network of a links file. */
struct scaling_job {
	const char *links, *rtt; /* paths; `rtt` may be NULL */
	double bytes, compute_s;
};

/* Both return [most + 1] numbers, of which [0] is not used; caller frees. */
double *scaling_usual(size_t most);
/* Uses the planner's predictions for the job, filling the hosts in order. Returns NULL on error. */
double *scaling_planned(size_t most, const struct hosts *hosts, const struct scaling_job *job,
			struct error *err);

#endif
