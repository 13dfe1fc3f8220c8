/* Lists of job IDs on the command line, such as "3,5-9". */
#ifndef DSTRAIN_LIB_QUEUE_JOB_IDS_H
#define DSTRAIN_LIB_QUEUE_JOB_IDS_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct job_queue;

struct job_id {
	unsigned id;
	bool named; /* listed explicitly, not only as part of a range */
};

/* Zeroed is valid and empty. */
struct job_ids {
	struct job_id *entries; /* in the order given, without duplicates */
	size_t count;
};

/* Appends the jobs that `text` lists: IDs and ranges (5-9 or 5..9), separated by commas. An ID must
 * be in the queue; a range selects the jobs that are, and must select at least one. */
int job_ids_parse(struct job_ids *ids, const struct job_queue *queue, const char *text,
		  struct error *err);
void job_ids_release(struct job_ids *ids);

#endif
