/* The running jobs of a queue, as their orchestrators tell. */
#ifndef DSTRAIN_CMD_QUEUE_LIVE_H
#define DSTRAIN_CMD_QUEUE_LIVE_H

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
	pid_t process; /* of the job, if this one started it and it has not ended; else 0 */
	struct step_times times;
	uint64_t step, steps; /* 0: unknown */
	bool trains;	      /* it has begun */
	bool stopping;	      /* it knows that it has to stop */
	double resized;	  /* clock_now of a change of its hosts that it has not made yet; 0: none */
	double chosen;	  /* clock_now since which it is to get more slots; 0: it is not */
	double looked;	  /* clock_now of the last status */
	double since;	  /* clock_now of the first step that is measured; 0: none is */
	uint64_t from;	  /* that step */
	size_t ranks;	  /* that make it */
	uint64_t planned; /* steps after it that the last plan is based on; 0: none */
	char *lost;	  /* reason why it trains without a host of its own; NULL: it has all */
};

struct lives {
	struct live *entries; /* [count], sorted by ID */
	size_t count;
};

struct live *lives_get(struct lives *lives, unsigned id); /* makes a new one; void after the next */
/* True while it may still use hosts that are no longer its own. */
bool live_changes(const struct live *live);
/* Step times and progress, to and from a member of a JSON object. */
void live_put(const struct live *live, struct json *to);
void live_take(struct live *live, const struct json *from);
/* Asks the runs of all running jobs that were not asked for a moment. Blocks briefly. */
void lives_look(struct lives *lives, const struct job_queue *queue);
/* Asks the run to stop with a checkpoint, or to go on with the hosts in a file. Returns -1 if it
 * does not listen yet, or anymore; 1 if it refuses. */
int live_stop(const struct queue_job *job);
int live_resize(const struct queue_job *job, const char *hosts_path);
void lives_release(struct lives *lives);

#endif
