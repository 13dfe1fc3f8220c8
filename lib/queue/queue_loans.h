/* Hosts on loan to a queue. They follow the own hosts of each job that accepts loans. */
#ifndef DSTRAIN_LIB_QUEUE_QUEUE_LOANS_H
#define DSTRAIN_LIB_QUEUE_QUEUE_LOANS_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct host;
struct hosts;
struct job_queue;
struct json;
struct queue_job;

enum loan_state { LOAN_RETURNED, LOAN_LENT, LOAN_RECLAIMING };

struct queue_loan {
	struct json *facts;	    /* the "lend" event */
	const char *name, *machine; /* as in struct queue_host; borrowed from `facts` */
	size_t slots;
	enum loan_state state;
	double lent;  /* Unix time at which the loan began */
	bool counted; /* reclaimed since a host was last lent */
};

struct queue_loan *queue_loan_find(const struct job_queue *queue, const char *name);
/* Returns the current loan of a machine, or NULL. */
const struct queue_loan *queue_loan_of(const struct job_queue *queue, const char *machine);
void queue_loans_apply(struct job_queue *queue, const struct json *event);
void queue_loans_offer(const struct job_queue *queue, struct queue_job *job); /* to a new job */

char *queue_machine_name(const struct host *host); /* caller frees */
/* Appends the host. Its last variable marks our processes there. */
int queue_loan_load(struct hosts *hosts, const struct queue_loan *loan, struct error *err);

#endif
