/* The lock that allows one server per queue, and the replacement of an unsuitable server. */
#ifndef DSTRAIN_CMD_QUEUE_SERVER_LOCK_H
#define DSTRAIN_CMD_QUEUE_SERVER_LOCK_H

#include <stdbool.h>

struct error;
struct job_queue;
struct lock;

struct lock *server_lock(const struct job_queue *queue); /* NULL: another process holds it */
bool server_is_active(const struct job_queue *queue);
/*
 * Stops the server if it is from an earlier release, if its program was replaced, or if it cannot
 * pass on the limits of this process. Running jobs continue, and the caller starts a new server.
 * With `chained`, fails if a server remains that would ignore --after and --retries.
 */
int server_retire(const struct job_queue *queue, bool chained, struct error *err);

#endif
