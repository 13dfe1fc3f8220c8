/* Lets another thread read the weights and the optimizer state of a rank that computes. */
#include "runtime/train/state_lock.h"

#include "lib/system/clock.h"
#include "lib/system/thread.h"

void state_lock_init(struct state_lock *state)
{
	pthread_mutex_init(&state->lock, NULL);
	clock_cond_init(&state->changed);
	state->held = state->taken = false;
}

void state_lock_hold(struct state_lock *state)
{
	pthread_mutex_lock(&state->lock);
	while (state->taken)
		pthread_cond_wait(&state->changed, &state->lock);
	state->held = true;
	pthread_mutex_unlock(&state->lock);
}

void state_lock_yield(struct state_lock *state)
{
	pthread_mutex_lock(&state->lock);
	state->held = false;
	pthread_cond_broadcast(&state->changed);
	pthread_mutex_unlock(&state->lock);
}

bool state_lock_take(struct state_lock *state, double deadline)
{
	pthread_mutex_lock(&state->lock);
	while (state->held && thread_wait(&state->changed, &state->lock, deadline))
		;
	state->taken = !state->held;
	pthread_mutex_unlock(&state->lock);
	return state->taken;
}
