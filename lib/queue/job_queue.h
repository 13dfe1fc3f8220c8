/* The jobs of a queue, as its journal tells them. */
#ifndef DSTRAIN_LIB_QUEUE_JOB_QUEUE_H
#define DSTRAIN_LIB_QUEUE_JOB_QUEUE_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/queue/journal.h"

struct error;
struct json;

enum queue_state {
	QUEUE_WAITING,
	QUEUE_RUNNING, /* or about to: its process has been or will be started */
	QUEUE_DONE,
	QUEUE_FAILED,
	QUEUE_REMOVED, /* by its user */
};

/* A host of a job. Jobs may have other names for it. */
struct queue_host {
	char *name;	    /* as in the job's hosts */
	char *machine;	    /* the same for all jobs: its address and port, or "local" */
	size_t slots;	    /* that the job may use */
	size_t has;	    /* that it uses */
	bool used;	    /* by the current or last attempt */
	char *gpus;	    /* for these, as CUDA_VISIBLE_DEVICES has them; NULL: all */
	char *allowed_gpus; /* of the job's hosts file; NULL: all */
};

struct queue_job {
	unsigned id;
	enum queue_state state;
	struct json *facts; /* the event "add", with all that the job needs to start */
	const char *name;   /* of the facts */
	struct queue_host *hosts;
	size_t host_count;
	size_t least, most; /* slots */
	char *run_dir;	    /* NULL: it never started */
	unsigned starts;    /* so far; the number of the current or last one */
	unsigned crashes;   /* early ends in a row that are no fault of the job */
	unsigned failures;  /* since the job was added, or resumed after its last retry */
	unsigned retries;   /* failures after which it starts again */
	unsigned *after;    /* [after_count] jobs that must succeed first; all have lower IDs */
	size_t after_count;
	unsigned pending; /* one of `after` that has not succeeded yet; 0: none */
	unsigned blocker; /* a direct or indirect dependency that failed or was removed; 0: none */
	double retry_at;  /* end of the back-off after a failure; 0: none */
	bool succeeded;	  /* remains true if the job is removed afterwards */
	bool aborted;	  /* the last attempt ended unexpectedly; its workers may still run */
	/* --allow-changes applies to the next attempt; to the current one; was given by hand. */
	bool will_allow, allows, unpinned;
	bool held;	 /* paused by its user */
	bool stops;	 /* asked to stop, with a checkpoint */
	double top;	 /* time of `queue top`; 0: never */
	double came;	 /* times are in seconds since 1970 */
	double changed;	 /* start of its current slots, of its wait, or its end */
	double began;	 /* end of its last wait */
	double waited_s; /* length of that */
	double had_s;	 /* slot time until `changed` */
	int status;	 /* exit status of the last end */
	char *why;	 /* reason of the last event that had one; NULL: none */
};

struct job_queue {
	struct journal journal;
	struct queue_job *jobs; /* in the order of their numbers */
	size_t count;
};

/* The queue has no jobs until job_queue_read, which takes time in a long queue. */
int job_queue_open(struct job_queue *out, struct error *err);
/* Applies new events of the journal. Returns 1 if there were any; pointers to jobs are void then.
 */
int job_queue_read(struct job_queue *queue, struct error *err);
/* NULL: there is none. */
struct queue_job *job_queue_find(const struct job_queue *queue, unsigned id);

struct queue_file {
	const char *name;
	struct buf content;
};

/* Adds a job, with files for its directory; `facts` is an event without a number, which the job
 * gets. Does not read the queue. */
int job_queue_add(struct job_queue *queue, struct json *facts, const struct queue_file *files,
		  size_t count, unsigned *id, struct error *err);
/* Writes an event of a job, without more to say than its reason, which may be NULL. */
int job_queue_note(struct job_queue *queue, const char *event, unsigned id, const char *why,
		   struct error *err);
bool queue_job_is_over(const struct queue_job *job); /* done, failed or removed */
/* Words of a job that is a command; NULL: it trains a recipe. */
const struct json *queue_job_command(const struct queue_job *job);
/* True if the job waits for nothing but slots at time `now`. */
bool queue_job_is_ready(const struct queue_job *job, double now);
/* Identifies the job among those of all queues, and marks its run directory. Caller frees. */
char *queue_job_key(const struct queue_job *job);
/* False if no job can start or end but by a command of the user. */
bool job_queue_is_busy(const struct job_queue *queue);
size_t queue_job_slots(const struct queue_job *job); /* that it has */
double queue_job_had_s(const struct queue_job *job); /* slot time until now */
/* The job's own directory in that of the queue, or a file there. Caller frees. */
char *job_queue_file(const struct job_queue *queue, unsigned id, const char *name);
/* Removes the job's directory. Returns as owned_remove. */
int job_queue_remove_files(const struct job_queue *queue, unsigned id, struct error *err);
void job_queue_release(struct job_queue *queue);

#endif
