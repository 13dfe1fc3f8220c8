/*
 * Makes all ranks stop at the same step. The orchestrator sends HOLD to every rank. Each rank
 * replies with the first step that it has not started, and pauses before that step. The
 * orchestrator broadcasts the maximum, and every rank trains up to it, so that no synchronous
 * peer is left waiting. The ranks agree on the step of a requested checkpoint in the same way.
 */
#ifndef DSTRAIN_RUNTIME_TRAIN_GATE_H
#define DSTRAIN_RUNTIME_TRAIN_GATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

/* The reason for a stop. */
enum gate_stop {
	GATE_STOPS,
	GATE_ENDS,  /* training is complete */
	GATE_LEAVES /* the ranks continue in a new view */
};

/* Lives as long as the process. `lock` guards the members that are not atomic, and the waits. */
struct gate {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	size_t next;		     /* first step not yet started */
	size_t hold;		     /* step to pause before, until `until` is set */
	atomic_size_t until;	     /* step to stop before */
	atomic_size_t save;	     /* step to write a checkpoint before; SIZE_MAX: none */
	_Atomic enum gate_stop stop; /* reason for stopping at `until` */
};

void gate_init(struct gate *gate, size_t first_step);
/* Call before each step. Blocks during a hold. Returns false if the rank must stop here. */
bool gate_pass(struct gate *gate, size_t step);
/* Like gate_pass, but returns false without side effects instead of blocking. */
bool gate_try(struct gate *gate, size_t step);
size_t gate_hold(struct gate *gate); /* returns the step that the rank pauses before */
void gate_close(struct gate *gate, size_t step, enum gate_stop stop); /* ends the hold */
/* Sleeps until `until` (clock_now). Returns false if a hold or a stop interrupts it. */
bool gate_sleep(struct gate *gate, double until);
bool gate_is_interrupted(struct gate *gate);	 /* a hold or a stop has been requested */
bool gate_closes(struct gate *gate);		 /* gate_close was called */
bool gate_ends(struct gate *gate);		 /* closed with GATE_ENDS */
bool gate_leaves(struct gate *gate);		 /* closed with GATE_LEAVES; blocks during a hold */
void gate_save(struct gate *gate, size_t step);	 /* ends the hold; requests a checkpoint */
bool gate_saves(struct gate *gate, size_t step); /* a checkpoint is due before `step` */
/* For asynchronous ranks. Returns true once after each gate_save. */
bool gate_take_save(struct gate *gate);

#endif
