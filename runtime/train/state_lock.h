/* Lets another thread read a rank's weights and optimizer state while the rank computes. */
#ifndef DSTRAIN_RUNTIME_TRAIN_STATE_LOCK_H
#define DSTRAIN_RUNTIME_TRAIN_STATE_LOCK_H

#include <pthread.h>
#include <stdbool.h>

/* Lives as long as the process. `lock` guards the flags. */
struct state_lock {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	bool held;  /* the rank may modify its state */
	bool taken; /* another thread has taken the state permanently */
};

void state_lock_init(struct state_lock *state);
/* Called by the rank. Never returns if another thread has taken the state. */
void state_lock_hold(struct state_lock *state);
void state_lock_yield(struct state_lock *state); /* the state is constant until the next hold */
/* Called by another thread. Waits until the rank yields, then freezes the state and returns
 * true. Returns false at the deadline (clock_now). */
bool state_lock_take(struct state_lock *state, double deadline);

#endif
