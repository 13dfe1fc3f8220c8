/* The checks that a reclaimed host must pass before it is returned. Both fail with the reason. */
#ifndef DSTRAIN_LIB_QUEUE_VACANCY_H
#define DSTRAIN_LIB_QUEUE_VACANCY_H

#include <stdbool.h>

struct error;
struct job_queue;
struct queue_loan;

/* Fails while a job runs on the host, or may need a checkpoint from there. */
int vacancy_check_jobs(const struct job_queue *queue, const struct queue_loan *loan,
		       struct error *err);
/* Logs in. With `kills`, kills our processes, and returns 1 if there were any. Thread-safe. */
int vacancy_check_host(const struct queue_loan *loan, bool kills, struct error *err);

#endif
