/* The locks that a queue's server and job processes hold while they run. */
#ifndef DSTRAIN_LIB_QUEUE_QUEUE_LOCK_H
#define DSTRAIN_LIB_QUEUE_QUEUE_LOCK_H

struct lock;

#define QUEUE_JOB_LOCK "lock" /* in the job's directory */

/* Tries for `wait_s`. Returns NULL if another process holds the lock, or after logging an error. */
struct lock *queue_lock_take(const char *path, double wait_s);
/* Returns the pid of the holder if it is safe to signal; 0 if there is none on this machine. */
int queue_lock_local_pid(const char *path);

#endif
