/* dstrain queue lend and reclaim. Both return an exit status. */
#ifndef DSTRAIN_CMD_QUEUE_LENDING_H
#define DSTRAIN_CMD_QUEUE_LENDING_H

struct flags;
struct job_queue;

int queue_lend(struct job_queue *queue, const struct flags *flags);
int queue_reclaim(struct job_queue *queue, const struct flags *flags, double timeout_s);

#endif
