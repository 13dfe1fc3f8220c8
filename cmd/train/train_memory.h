/* Refuses a job that does not fit in the memory of its hosts. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_MEMORY_H
#define DSTRAIN_CMD_TRAIN_TRAIN_MEMORY_H

struct error;
struct host_sessions;
struct hosts;
struct job_load;

/* Checks the local hosts, once load->model_env is set. Logs a warning if they may be too small. */
int train_memory_check(const struct job_load *load, const struct hosts *hosts, struct error *err);
/* Implements provision_files.admit; `arg` is the struct train. */
int train_memory_admit(void *arg, const struct host_sessions *sessions, struct error *err);

#endif
