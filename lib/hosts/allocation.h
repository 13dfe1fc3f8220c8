/* Discovers the hosts that a batch scheduler has allocated to the current job. */
#ifndef DSTRAIN_LIB_HOSTS_ALLOCATION_H
#define DSTRAIN_LIB_HOSTS_ALLOCATION_H

#include <stdbool.h>
#include <stdint.h>

struct error;
struct hosts;

/*
 * Returns the hosts and slots of the current Slurm, PBS, LSF, OAR or Grid Engine job in --hosts
 * syntax, and logs their origin; the caller frees. Returns NULL outside a job, or after a warning
 * if the scheduler's variables are invalid. `before` (may be NULL) lists the hosts of an earlier
 * run; the result is also NULL if that run was local or its hosts are all in this job. If `others`
 * is set, the result is NULL for a job that has only this machine.
 */
char *allocation_hosts(const struct hosts *before, bool others);
/* Returns the hosts of the current Slurm job; the caller frees. NULL and err outside a job. */
char *allocation_slurm(struct error *err);
/* Like allocation_slurm, for any supported scheduler. */
char *allocation_any(struct error *err);
/* Returns a host's slot count in the current Slurm job, or 0 if the host is not in the job. */
uint64_t allocation_slots(const char *name);

#endif
