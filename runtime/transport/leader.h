/* Leader/followers pattern for the threads of a rank: one thread at a time does the I/O, and
 * waiting threads take priority. The caller holds the lock. Zeroed is valid: no leader. */
#ifndef DSTRAIN_RUNTIME_TRANSPORT_LEADER_H
#define DSTRAIN_RUNTIME_TRANSPORT_LEADER_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

struct net_request;

struct leader {
	bool taken;
	const struct net_request *awaited; /* request awaited by the leader, or NULL */
	uint64_t terms;			   /* number of leaders that waited for a request */
	uint64_t terms_seen;		   /* value at the last leader_rest */
	bool resting; /* a thread in leader_rest needs a signal when the leader leaves */
};

bool leader_take(struct leader *leader,
		 const struct net_request *awaited); /* false: there is a leader */
void leader_drop(struct leader *leader, pthread_cond_t *freed);

/* True if no waiting thread has led during the last leader_rest. */
bool leader_is_idle(const struct leader *leader);
/* Sleeps for quiet_s, or for as long as the same thread leads. Returns early when `freed`,
 * initialized by clock_cond_init, is signalled. */
void leader_rest(struct leader *leader, pthread_cond_t *freed, pthread_mutex_t *lock,
		 double quiet_s);

#endif
