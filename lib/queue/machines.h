/* The machines of all jobs of a queue: their slots, and who else uses them. */
#ifndef DSTRAIN_LIB_QUEUE_MACHINES_H
#define DSTRAIN_LIB_QUEUE_MACHINES_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct host;
struct job_queue;

struct machine_query;

enum { MACHINE_GPUS = 64 };

/* A queue's announcement to other queues on a machine (lib/queue/claims.h). */
struct claim {
	size_t slots; /* that its jobs have or are about to take */
	bool waits;   /* one of its jobs waits for slots that others use */
};

/* Texts are owned; NULL: none. */
struct machine {
	char *name;	/* as in struct queue_host */
	char *label;	/* for messages: as the first job calls it */
	size_t slots;	/* the most that a job may use */
	size_t others;	/* slots that runs of others, or outside this queue, have locked */
	size_t kept;	/* slots that this queue had first, though others use the machine, too */
	size_t claimed; /* slots that other queues have claimed and not locked yet */
	bool wanted;	/* another queue waits for slots */
	bool yields; /* this queue takes no further slots, so that the other queue gets its turn */
	struct claim claim, sent; /* of this queue: the current one, and that of the last query */
	size_t granted;		  /* slots of the claim that the machine has stored */
	size_t has;		  /* slots of this queue's jobs */
	double released;	  /* clock_now at which `has` last fell; 0: never */
	double waits_since;	  /* clock_now at which claim.waits became true */
	double turn_end;	  /* clock_now until which this queue does not yield */
	unsigned *workers;	  /* [worker_count] for each slot that this queue locks, the job */
	size_t worker_count;
	bool silent; /* the last query failed */
	size_t gpus;
	unsigned char gpu_users[MACHINE_GPUS]; /* ranks of others */
	char *users;			       /* those others: "ada@laptop (2 slots)" */
	char *error;			       /* it cannot be used now, for this reason */
	double asked;  /* clock_now of its last answer, or failure to answer; 0: not yet */
	double began;  /* and of the first question; 0: none yet */
	double needed; /* a job is about to start, and needs an answer newer than this */
	unsigned job;  /* one that has the host's settings */
	struct machine_query *query; /* in the background; NULL: not now */
};

/* Zeroed is valid and empty. */
struct machines {
	struct machine *entries;
	size_t count;
	char *own;   /* USER@MACHINE, as in the owner of struct control_plan; owned */
	int wake[2]; /* pipe: a byte for each answer that came; 0: not open yet */
};

/* Adds those of new jobs, and forgets those without jobs and claims. */
void machines_update(struct machines *machines, const struct job_queue *queue);
struct machine *machines_find(const struct machines *machines, const char *name);
size_t machine_usable(const struct machine *machine); /* slots for this queue; 0 until it answers */
/* Queries the machines whose answer is outdated or whose claim has changed, each on a thread, over
 * SSH. A query stores the claim first, and then lists the locks and claims of others. */
void machines_ask(struct machines *machines, const struct job_queue *queue);
/* True while a machine that is known to answer has a query under way. */
bool machines_are_busy(const struct machines *machines);
int machines_poll(const struct machines *machines); /* readable once an answer came; -1: none can */
void machines_take(struct machines *machines);	    /* takes the answers that came */
void machines_release(struct machines *machines);

#endif
