/* Starts the background processes of a queue, each in a new session. */
#ifndef DSTRAIN_LIB_QUEUE_SPAWN_H
#define DSTRAIN_LIB_QUEUE_SPAWN_H

struct error;
struct job_queue;
struct queue_job;

/* Path of the running program; NULL if it was deleted or replaced. Caller frees. */
char *spawn_own_path(void);
/* Start `dstrain queue serve`, and `dstrain queue job` with the job's program and environment.
 * Return the pid, or -1. */
int spawn_server(const struct job_queue *queue, struct error *err);
int spawn_job(const struct job_queue *queue, const struct queue_job *job, struct error *err);
/* Starts a process that restarts the server if the calling process dies without dismissing it.
 * Returns a descriptor for spawn_dismiss_watchdog, or -1. */
int spawn_watchdog(void);
void spawn_dismiss_watchdog(int watchdog);

#endif
