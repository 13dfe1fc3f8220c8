/* Lists the jobs: `dstrain queue` without a subcommand. */
#ifndef DSTRAIN_CMD_QUEUE_LIST_H
#define DSTRAIN_CMD_QUEUE_LIST_H

struct flags;
struct job_queue;

int queue_list(const struct job_queue *queue,
	       const struct flags *flags); /* returns an exit status */

#endif
