/* Preflight check of hosts, as text or JSON. */
#ifndef DSTRAIN_CMD_CHECK_HOSTS_CHECK_H
#define DSTRAIN_CMD_CHECK_HOSTS_CHECK_H

#include <stddef.h>

struct flags;
struct hosts;
struct job_load;

/* Prints the findings on each host and on their connections; returns the exit status. If `load`
 * (may be NULL) has a script, first prints each host's environment, Python, PyTorch, GPUs and data
 * files. */
int hosts_check(const struct hosts *hosts, const struct job_load *load, size_t fanout,
		const struct flags *flags);

#endif
