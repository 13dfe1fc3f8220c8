/* Refuses a job that does not fit in the memory of its hosts. */
#ifndef DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_MEMORY_H
#define DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_MEMORY_H

#include <stddef.h>

struct error;
struct host_sessions;
struct hosts;
struct inputs_env;
struct job_load;
struct links;

/* Checks the local hosts, once load->model_env is set. Logs a warning if they may be too small. */
int train_memory_check(const struct job_load *load, const struct hosts *hosts, struct error *err);
/* Likewise, for the hosts of a links file, with slots[links->hosts] ranks. */
int train_memory_check_links(const struct job_load *load, const struct links *links,
			     const size_t *slots, size_t world, struct error *err);
/* Checks the queried hosts of a launch. A dry run passes no sessions. */
int train_memory_admit(const struct inputs_env *env, const struct host_sessions *sessions,
		       struct error *err);

#endif
