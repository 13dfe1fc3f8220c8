/* The subcommands of `dstrain queue`, which return an exit status. */
#ifndef DSTRAIN_CMD_QUEUE_SUBCOMMANDS_H
#define DSTRAIN_CMD_QUEUE_SUBCOMMANDS_H

#include "cmd/cli/train_flags.h"

struct host;
struct job_queue;

struct queue_flags {
	struct train_flags train;
	char *after; /* all values of --after, separated by commas */
	size_t retries;
	double duration_s;
	bool trains; /* --train */
	bool no_loans;
	double timeout_s;
};

int queue_list(const struct job_queue *queue, const struct flags *flags);
int queue_lend(struct job_queue *queue, const struct flags *flags);
int queue_reclaim(struct job_queue *queue, const struct flags *flags, double timeout_s);
/* Validates the job as `dstrain run` does, adds it, and prints its ID. */
int queue_add_job(struct job_queue *queue, const struct queue_flags *flags);
/* Adds a recipe under this name without printing. The run directory may contain a checkpoint to
 * resume from. */
int queue_add_run(struct job_queue *queue, const struct queue_flags *flags, const char *name,
		  unsigned *id);
/* Returns the GPUs from which the queue may assign some to a job on a host; NULL: all. */
const char *queue_allowed_gpus(const struct host *host, const struct opt_texts *variables);

#endif
