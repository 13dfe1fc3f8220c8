/* dstrain queue add. */
#ifndef DSTRAIN_CMD_QUEUE_ADD_H
#define DSTRAIN_CMD_QUEUE_ADD_H

struct flags;
struct job_queue;

/* Validates the job as `dstrain run` does, adds it, and prints its ID. Returns an exit status. */
int queue_add_job(struct job_queue *queue, const struct flags *flags);
/* Adds a recipe under this name without printing. The run directory may contain a checkpoint to
 * resume from. */
int queue_add_run(struct job_queue *queue, const struct flags *flags, const char *name,
		  unsigned *id);

#endif
