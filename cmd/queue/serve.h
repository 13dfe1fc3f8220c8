/* The queue server: the process that runs a user's queue. */
#ifndef DSTRAIN_CMD_QUEUE_SERVE_H
#define DSTRAIN_CMD_QUEUE_SERVE_H

struct job_queue;
struct json;

/* Runs jobs until none can start. Returns immediately if another server is running. */
int queue_serve(struct job_queue *queue);
/* Starts the server in the background if there is work and no server is running. */
void queue_serve_start(struct job_queue *queue);
/* Returns the server's latest state, whose member "jobs" maps job IDs to objects, or NULL. Caller
 * frees. */
struct json *queue_serve_view(const struct job_queue *queue);

#endif
