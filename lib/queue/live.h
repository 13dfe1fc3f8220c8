/* The state of a queue's running jobs, as reported by their orchestrators. */
#ifndef DSTRAIN_LIB_QUEUE_LIVE_H
#define DSTRAIN_LIB_QUEUE_LIVE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "lib/queue/step_times.h"

struct job_queue;
struct json;
struct queue_job;

struct live {
	unsigned id;
	pid_t process; /* child process of this server for the job; 0: none */
	struct step_times times;
	uint64_t step, steps; /* 0: unknown */
	bool trains;	      /* training has started */
	bool stopping;	      /* the stop request has been delivered */
	double resized;	      /* clock_now of a resize request that is still pending; 0: none */
	double chosen;	  /* clock_now when it was selected to get more slots; 0: not selected */
	double looked;	  /* clock_now of the last status */
	double since;	  /* clock_now of the first measured step; 0: none */
	uint64_t from;	  /* number of that step */
	size_t ranks;	  /* ranks during the measurement */
	uint64_t planned; /* steps after `from` that the last plan is based on; 0: none */
	char *lost;	  /* reason why one of its hosts is missing; NULL: none is */
	/* A script's batch may depend on its ranks. `times` and `done` therefore count steps of
	 * `first_batch` samples, and `scale` is the current batch divided by that. */
	double first_batch, scale, done;
	double starting;  /* clock_now since which a script has been starting; 0: it is not */
	double restart_s; /* duration of its last start */
};

struct lives {
	struct live *entries; /* [count], sorted by ID */
	size_t count;
};

/* Returns the entry of a job, creating it if needed. The next call invalidates the pointer. */
struct live *lives_get(struct lives *lives, unsigned id);
/* True while the job may still use hosts that are no longer assigned to it. */
bool live_changes(const struct live *live);
/* Serialise the step times and progress to and from a JSON object. */
void live_put(const struct live *live, struct json *to);
void live_take(struct live *live, const struct json *from);
/* Polls the status of running jobs that have not been polled recently. Blocks briefly. */
void lives_poll(struct lives *lives, const struct job_queue *queue);
/* Request the run to stop with a checkpoint, or to continue on the hosts in a file. Return -1 if
 * the run is not listening, and 1 if it refuses. */
int live_stop(const struct queue_job *job);
int live_resize(const struct queue_job *job, const char *hosts_path);
void lives_release(struct lives *lives);

#endif
