/* Preflight check of hosts, as text or JSON. */
#ifndef DSTRAIN_CMD_CHECK_HOSTS_CHECK_H
#define DSTRAIN_CMD_CHECK_HOSTS_CHECK_H

#include <stdbool.h>
#include <stddef.h>

struct flags;
struct hosts;
struct job;
struct job_load;

/* True if the job has a script or an environment, which hosts_check examines. */
bool hosts_check_applies(const struct job *job);

/* Prints the findings on each host and on their connections; returns the exit status. If `load`
 * (may be NULL) has a script, first prints each host's environment, Python, PyTorch, GPUs and data
 * files. */
int hosts_check(const struct hosts *hosts, const struct job_load *load, size_t fanout,
		const struct flags *flags);

#endif
