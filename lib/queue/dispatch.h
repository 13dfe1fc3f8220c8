/* Executes the scheduler's decisions. Each action is written to the journal before it is taken. */
#ifndef DSTRAIN_LIB_QUEUE_DISPATCH_H
#define DSTRAIN_LIB_QUEUE_DISPATCH_H

#include <stdbool.h>
#include <stddef.h>

struct queue_decision;
struct job_queue;
struct lives;
struct queue_job;

struct dispatch_env {
	struct job_queue *queue;
	struct lives *lives;
};

/* True if the process of a running job exists or is starting. Reaps the process if it has exited.
 */
bool dispatch_is_alive(const struct dispatch_env *env, const struct queue_job *job);
/* Resends stop requests that have not been delivered. */
void dispatch_stop(const struct dispatch_env *env);
/* Sends its hosts to a running job, which may be NULL. */
void dispatch_resize(const struct dispatch_env *env, const struct queue_job *job);
/* Starts, stops and resizes jobs as decided. */
void dispatch(const struct dispatch_env *env, const struct queue_decision *decision);

#endif
