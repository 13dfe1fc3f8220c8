/* Agreement of all ranks on the step at which to stop. */
#include "runtime/train/gate.h"

#include <stdint.h>

#include "lib/system/clock.h"
#include "lib/system/thread.h"

void gate_init(struct gate *gate, size_t first_step)
{
	pthread_mutex_init(&gate->lock, NULL);
	clock_cond_init(&gate->changed);
	gate->next = first_step;
	gate->hold = SIZE_MAX;
	gate->until = SIZE_MAX;
	gate->save = SIZE_MAX;
	gate->stop = GATE_STOPS;
}

bool gate_pass(struct gate *gate, size_t step)
{
	bool pass;

	pthread_mutex_lock(&gate->lock);
	while (step >= gate->hold && step < gate->until)
		pthread_cond_wait(&gate->changed, &gate->lock);
	pass = step < gate->until;
	if (pass)
		gate->next = step + 1;
	pthread_mutex_unlock(&gate->lock);
	return pass;
}

bool gate_try(struct gate *gate, size_t step)
{
	bool pass;

	pthread_mutex_lock(&gate->lock);
	pass = step < gate->hold && step < gate->until && step != gate->save;
	if (pass)
		gate->next = step + 1;
	pthread_mutex_unlock(&gate->lock);
	return pass;
}

size_t gate_hold(struct gate *gate)
{
	size_t held;

	pthread_mutex_lock(&gate->lock);
	if (gate->hold == SIZE_MAX)
		gate->hold = gate->next;
	pthread_cond_broadcast(&gate->changed);
	held = gate->hold;
	pthread_mutex_unlock(&gate->lock);
	return held;
}

void gate_close(struct gate *gate, size_t step, enum gate_stop stop)
{
	pthread_mutex_lock(&gate->lock);
	gate->hold = SIZE_MAX;
	gate->stop = stop; /* first, because readers of `until` may not hold the lock */
	gate->until = step;
	pthread_cond_broadcast(&gate->changed);
	pthread_mutex_unlock(&gate->lock);
}

bool gate_leaves(struct gate *gate)
{
	bool leaves;

	pthread_mutex_lock(&gate->lock);
	while (gate->hold != SIZE_MAX)
		pthread_cond_wait(&gate->changed, &gate->lock);
	leaves = gate->stop == GATE_LEAVES;
	pthread_mutex_unlock(&gate->lock);
	return leaves;
}

bool gate_ends(struct gate *gate)
{
	return gate->stop == GATE_ENDS;
}

bool gate_sleep(struct gate *gate, double until)
{
	bool held;

	pthread_mutex_lock(&gate->lock);
	while (gate->hold == SIZE_MAX && gate->until == SIZE_MAX &&
	       thread_wait(&gate->changed, &gate->lock, until))
		;
	held = gate->hold != SIZE_MAX || gate->until != SIZE_MAX;
	pthread_mutex_unlock(&gate->lock);
	return !held;
}

bool gate_is_interrupted(struct gate *gate)
{
	return !gate_sleep(gate, 0);
}

bool gate_closes(struct gate *gate)
{
	return gate->until != SIZE_MAX;
}

void gate_save(struct gate *gate, size_t step)
{
	pthread_mutex_lock(&gate->lock);
	gate->hold = SIZE_MAX;
	gate->save = step;
	pthread_cond_broadcast(&gate->changed);
	pthread_mutex_unlock(&gate->lock);
}

bool gate_saves(struct gate *gate, size_t step)
{
	return gate->save == step;
}

bool gate_take_save(struct gate *gate)
{
	return atomic_exchange(&gate->save, SIZE_MAX) != SIZE_MAX;
}
