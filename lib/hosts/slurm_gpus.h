/* The GPUs that Slurm has allocated to the current job. */
#ifndef DSTRAIN_LIB_HOSTS_SLURM_GPUS_H
#define DSTRAIN_LIB_HOSTS_SLURM_GPUS_H

#include <stdbool.h>
#include <stdint.h>

/* These functions may be called from any thread. The first call in a job waits for scontrol. */

/* True if the job has GPUs on this host. Slurm restricts only job steps to those GPUs. */
bool slurm_gpus_allocated(const char *host);
/* Returns the number of GPUs that a job step on this host must request; 0: it need not ask. */
uint64_t slurm_gpus_request(const char *host);
/* Returns srun's option for that number. Call after slurm_gpus_request. */
const char *slurm_gpus_option(void);

/* Returns a job's number of GPUs on a host, given the output of `scontrol -do show job`. */
uint64_t slurm_gpus_parse(const char *text, const char *job, const char *host);

#endif
