/* Carries out the decisions of a queue: an event first, then what it says. */
#ifndef DSTRAIN_CMD_QUEUE_DISPATCH_H
#define DSTRAIN_CMD_QUEUE_DISPATCH_H

#include <stdbool.h>
#include <stddef.h>

struct decision;
struct job_queue;
struct lives;
struct queue_job;

struct dispatch_env {
	struct job_queue *queue;
	struct lives *lives;
};

/* True if the process of a running job exists, or is about to. Reaps a process that has ended. */
bool dispatch_is_alive(const struct dispatch_env *env, const struct queue_job *job);
/* Sends requests to stop that have not arrived yet. */
void dispatch_stop(const struct dispatch_env *env);
/* Starts, stops and resizes jobs as decided. */
void dispatch(const struct dispatch_env *env, const struct decision *decision);

#endif
