/* The machines used by a queue's jobs: their slots and their other users. */
#ifndef DSTRAIN_LIB_QUEUE_MACHINES_H
#define DSTRAIN_LIB_QUEUE_MACHINES_H

#include <stdbool.h>
#include <stddef.h>

struct job_queue;

struct machine_query;

enum { MACHINE_GPUS = 64 };

/* A queue's announcement to other queues on a machine (lib/queue/claims.h). */
struct claim {
	size_t slots; /* slots that its jobs use or are about to use */
	bool waits;   /* one of its jobs waits for slots that others use */
};

/* Strings are owned and may be NULL. */
struct machine {
	char *name;	/* as in struct queue_host */
	char *label;	/* name in the first job's hosts, for messages */
	size_t slots;	/* maximum that any job may use */
	size_t others;	/* slots locked by runs outside this queue */
	size_t kept;	/* slots that this queue held before others oversubscribed the machine */
	size_t claimed; /* slots that other queues have claimed and not locked yet */
	bool wanted;	/* another queue waits for slots */
	bool yields; /* this queue takes no further slots, so that the other queue gets its turn */
	struct claim claim, sent; /* this queue's current claim, and the claim in the last query */
	size_t granted;		  /* slots of the claim that the machine has stored */
	size_t has;		  /* slots used by this queue's jobs */
	double released;	  /* clock_now at which `has` last fell; 0: never */
	double waits_since;	  /* clock_now at which claim.waits became true */
	double turn_end;	  /* clock_now until which this queue does not yield */
	unsigned *workers;	  /* [worker_count] job ID for each slot that this queue locks */
	size_t worker_count;
	bool loaned, reclaimed; /* both are true until a reclaimed machine is returned */
	bool silent;		/* the last query failed */
	size_t gpus;
	unsigned char gpu_users[MACHINE_GPUS]; /* other users' ranks on each GPU */
	char *users;			       /* other users: "ada@laptop (2 slots)" */
	char *error;			       /* reason why it is unavailable */
	double asked;  /* clock_now when the last query succeeded or failed; 0: not yet */
	double began;  /* clock_now of the first query; 0: not yet */
	double needed; /* a starting job needs a reply newer than this */
	unsigned job;  /* a job that has the host's SSH settings */
	struct machine_query *query; /* query in progress; NULL: none */
};

/* Zeroed is valid and empty. */
struct machines {
	struct machine *entries;
	size_t count;
	char *own;   /* USER@MACHINE, as in the owner of struct control_plan; owned */
	int wake[2]; /* pipe that receives a byte per reply; 0: not open yet */
};

/* Adds the machines of new jobs, and removes machines without jobs or claims. */
void machines_update(struct machines *machines, const struct job_queue *queue);
struct machine *machines_find(const struct machines *machines, const char *name);
size_t machines_index(const struct machines *machines, const char *name); /* `count`: unknown */
size_t machine_usable(const struct machine *machine); /* slots for this queue; 0 before a reply */
/* Queries over SSH, one thread each, the machines whose state is outdated or whose claim has
 * changed. A query stores the claim first, and then lists the locks and claims of others. */
void machines_query(struct machines *machines, const struct job_queue *queue);
/* True while a query to a reachable machine is in progress. */
bool machines_are_busy(const struct machines *machines);
int machines_poll(const struct machines *machines); /* readable after a reply; -1: no queries */
void machines_take(struct machines *machines);	    /* applies the replies received */
void machines_release(struct machines *machines);

#endif
