/* The process that runs a user's queue. */
#ifndef DSTRAIN_CMD_QUEUE_SERVE_H
#define DSTRAIN_CMD_QUEUE_SERVE_H

struct job_queue;
struct json;

/* Runs jobs until none is left that could start. If another process does so, returns at once. */
int queue_serve(struct job_queue *queue);
/* Starts that process in the background, if there is something to do, and none. */
void queue_serve_start(struct job_queue *queue);
/* Its latest view of the jobs: "jobs", an object of objects by number. NULL: none. Caller frees. */
struct json *queue_serve_view(const struct job_queue *queue);

#endif
