/* Leader/followers pattern for the threads of a rank: one thread at a time does the I/O, and
 * waiting threads take priority. The caller holds the lock. Zeroed is valid: no leader. */
#ifndef DSTRAIN_RUNTIME_TRANSPORT_LEADER_H
#define DSTRAIN_RUNTIME_TRANSPORT_LEADER_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

struct net_request;

struct lead {
	bool taken;
	const struct net_request *awaited; /* request awaited by the leader, or NULL */
	uint64_t terms;			   /* number of leaders that waited for a request */
	uint64_t terms_seen;		   /* value at the last lead_rest */
	bool resting; /* a thread in lead_rest needs a signal when the leader leaves */
};

bool lead_take(struct lead *lead, const struct net_request *awaited); /* false: there is a leader */
void lead_drop(struct lead *lead, pthread_cond_t *freed);

/* True if no waiting thread has led during the last lead_rest. */
bool lead_is_idle(const struct lead *lead);
/* Sleeps for quiet_s, or for as long as the same thread leads. Returns early when `freed`,
 * initialized by clock_cond_init, is signalled. */
void lead_rest(struct lead *lead, pthread_cond_t *freed, pthread_mutex_t *lock, double quiet_s);

#endif
