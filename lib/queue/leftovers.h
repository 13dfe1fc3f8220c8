/* Processes of a job's previous attempt, which must be gone before the next attempt starts. */
#ifndef DSTRAIN_LIB_QUEUE_LEFTOVERS_H
#define DSTRAIN_LIB_QUEUE_LEFTOVERS_H

#include <stdbool.h>

struct buf;
struct machines;
struct queue_job;

/* Kills this user's processes on this machine that have `variable` (NAME=value) in their
 * environment, and blocks until they are gone. */
void leftovers_kill(const char *variable);
/* True if a waiting job must not start, because workers of its last attempt may still run on its
 * hosts. Requests the queries that decide this. Appends the reason to `why`, which may be NULL. */
bool leftovers_may_run(const struct machines *machines, const struct queue_job *job,
		       struct buf *why);

#endif
