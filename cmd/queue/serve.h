/* The queue server: the process that runs a user's queue. */
#ifndef DSTRAIN_CMD_QUEUE_SERVE_H
#define DSTRAIN_CMD_QUEUE_SERVE_H

#include <stdbool.h>

struct error;
struct job_queue;
struct json;
struct schedule_policy;

#define QUEUE_POLICY_FILE "policy"

/* Runs jobs until none can start. Returns immediately if another server is running. */
int queue_serve(struct job_queue *queue);
/* Starts the server in the background if there is work and no server is running. */
void queue_serve_start(struct job_queue *queue);
/* Returns the server's latest state, whose member "jobs" maps job IDs to objects, or NULL. Caller
 * frees. */
struct json *queue_serve_view(const struct job_queue *queue);
/* Returns NULL if the policy's file is damaged. The server then uses the default. */
const struct schedule_policy *queue_serve_policy(const struct job_queue *queue, struct error *err);

bool server_is_active(const struct job_queue *queue);
/*
 * Stops the server if it is from an earlier release, if its program was replaced, or if it cannot
 * pass on the limits of this process. Running jobs continue, and the caller starts a new server.
 * With `chained`, fails if a server remains that would ignore --after and --retries.
 */
int server_retire(const struct job_queue *queue, bool chained, struct error *err);

#endif
