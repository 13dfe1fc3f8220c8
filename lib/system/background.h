/* A thread that runs numbered jobs in order, while its caller continues. */
#ifndef DSTRAIN_LIB_SYSTEM_BACKGROUND_H
#define DSTRAIN_LIB_SYSTEM_BACKGROUND_H

#include <stddef.h>

struct background;
struct error;

/* Jobs are numbered from 0. After a failure, no further job runs. */
typedef int background_job(void *arg, size_t number, struct error *err);

struct background *background_new(background_job *job, void *arg, struct error *err);
/* Queues the next job, and returns the number of jobs so far. */
size_t background_add(struct background *background);
/* Blocks until the first `count` jobs have run. Fails if one of them has failed. */
int background_wait(struct background *background, size_t count, struct error *err);
/* Returns the seconds since the last call in which a job ran and no caller waited. */
double background_overlapped(struct background *background);
void background_free(struct background *background); /* runs the queued jobs; may be NULL */

#endif
