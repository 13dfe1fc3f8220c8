/* The jobs and loans of a queue, reconstructed from its journal. */
#ifndef DSTRAIN_LIB_QUEUE_JOB_QUEUE_H
#define DSTRAIN_LIB_QUEUE_JOB_QUEUE_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/queue/journal.h"

struct error;
struct host;
struct hosts;
struct json;

enum queue_state {
	QUEUE_WAITING,
	QUEUE_RUNNING, /* its process has been started, or is about to be */
	QUEUE_DONE,
	QUEUE_FAILED,
	QUEUE_REMOVED, /* by the user */
};

/* A host of a job, which owns only `gpus`. Jobs may use different names for one machine. */
struct queue_host {
	const char *name;    /* name in the job's hosts file */
	const char *machine; /* common to all jobs: address and port, or "local" */
	size_t slots;	     /* maximum that the job may use */
	size_t has;	     /* slots in use */
	bool used;	     /* by the current or last attempt */
	bool visited;	     /* by any attempt */
	bool loaned;
	char *gpus;		  /* assigned GPUs, as in CUDA_VISIBLE_DEVICES; NULL: all */
	const char *allowed_gpus; /* from the job's hosts file; NULL: all */
};

struct queue_job {
	unsigned id;
	enum queue_state state;
	struct json *facts; /* the "add" event, with everything needed to start the job */
	const char *name;   /* borrowed from `facts` */
	struct queue_host *hosts;
	size_t host_count;
	size_t least, most; /* minimum and maximum slots */
	char *run_dir;	    /* NULL: it never started */
	unsigned starts;    /* number of the current or last attempt */
	unsigned crashes;   /* consecutive interruptions that the job did not cause */
	unsigned failures;  /* since the job was added, or resumed after its last retry */
	unsigned retries;   /* maximum number of restarts after a failure */
	unsigned *after;    /* [after_count] jobs that must succeed first; all have lower IDs */
	size_t after_count;
	unsigned pending; /* a job in `after` that has not succeeded yet; 0: none */
	unsigned blocker; /* a direct or indirect dependency that failed or was removed; 0: none */
	double retry_at;  /* end of the back-off after a failure; 0: none */
	bool succeeded;	  /* remains true if the job is removed afterwards */
	bool aborted;	  /* the last attempt ended unexpectedly; its workers may still run */
	/* --allow-changes applies to the next attempt; applies to the current attempt; was given by
	 * the user. */
	bool will_allow, allows, unpinned;
	bool held;	  /* paused by the user */
	bool stops;	  /* asked to stop, with a checkpoint */
	double top;	  /* time of `queue top`; 0: never */
	double submitted; /* submission time; all times are Unix time */
	double changed;	  /* last change of its slots or state */
	double began;	  /* end of its last wait */
	double waited_s;  /* length of its last wait */
	double service_s; /* slot-seconds used until `changed` */
	size_t charged;	  /* slots since `changed`, also on loans that the journal has dropped */
	int status;	  /* exit status of the last attempt */
	char *why;	  /* last reason given in an event; NULL: none */
};

enum loan_state { LOAN_RETURNED, LOAN_LENT, LOAN_RECLAIMING };

/* A host on loan. It follows the own hosts of each job that accepts loans. */
struct queue_loan {
	struct json *facts;	    /* the "lend" event */
	const char *name, *machine; /* as in struct queue_host; borrowed from `facts` */
	size_t slots;
	enum loan_state state;
	double lent;  /* Unix time at which the loan began */
	bool counted; /* reclaimed since a host was last lent */
};

struct job_queue {
	struct journal journal;
	struct queue_job *jobs; /* sorted by ID */
	size_t count;
	struct queue_loan *loans;
	size_t loan_count;
	size_t loan_events; /* applied so far; each may change the hosts of all jobs */
};

/* Does not load the jobs: call job_queue_read, which can be slow for a long queue. */
int job_queue_open(struct job_queue *out, struct error *err);
/* Applies new journal events. Returns 1 if there were any, which invalidates pointers to jobs. */
int job_queue_read(struct job_queue *queue, struct error *err);
/* Locks the journal and reads it. Call journal_unlock even after a failure. */
int job_queue_lock(struct job_queue *queue, struct error *err);
/* Returns NULL if there is no such job. */
struct queue_job *job_queue_find(const struct job_queue *queue, unsigned id);

struct queue_file {
	const char *name;
	struct buf content;
};

/* Adds a job and writes `files` to its directory. `facts` is the "add" event, to which the new ID
 * is added. Does not read the queue. */
int job_queue_add(struct job_queue *queue, struct json *facts, const struct queue_file *files,
		  size_t count, unsigned *id, struct error *err);
/* Writes an event that has only a reason, which may be NULL. */
int job_queue_note(struct job_queue *queue, const char *event, unsigned id, const char *why,
		   struct error *err);
bool queue_job_is_over(const struct queue_job *job); /* done, failed or removed */
/* Returns the arguments of a command job, or NULL if the job trains a recipe. */
const struct json *queue_job_command(const struct queue_job *job);
/* True if the job is waiting only for slots at time `now`. */
bool queue_job_is_ready(const struct queue_job *job, double now);
/* Identifies the job among those of all queues, and marks its run directory. Caller frees. */
char *queue_job_key(const struct queue_job *job);
/* False if no job can start or finish without a user command. */
bool job_queue_is_busy(const struct job_queue *queue);
size_t queue_job_slots(const struct queue_job *job);	 /* slots in use */
double queue_job_service_s(const struct queue_job *job); /* slot-seconds used so far */
/* Returns the path of the job's directory in the queue, or of a file in it. Caller frees. */
char *job_queue_file(const struct job_queue *queue, unsigned id, const char *name);
/* Returns the job's first host on a machine, or NULL. */
const struct queue_host *queue_job_host(const struct queue_job *job, const char *machine);
/* Removes the files and events of jobs that ended before `before`, except those that other jobs
 * depend on. Also removes environments that are no longer needed. The journal must be locked. */
void job_queue_prune(struct job_queue *queue, double before);
void job_queue_release(struct job_queue *queue);

struct queue_loan *queue_loan_find(const struct job_queue *queue, const char *name);
/* Returns the current loan of a machine, or NULL. */
const struct queue_loan *queue_loan_of(const struct job_queue *queue, const char *machine);
void queue_loans_apply(struct job_queue *queue, const struct json *event);

char *queue_machine_name(const struct host *host); /* caller frees */
/* Appends the host. Its last variable marks our processes there. */
int queue_loan_load(struct hosts *hosts, const struct queue_loan *loan, struct error *err);

#endif
