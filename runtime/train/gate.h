/*
 * Agreement of all ranks on the step at which to stop. The orchestrator sends HOLD to each rank;
 * each answers with the first step that it has not begun, and waits before it; the orchestrator
 * sends the largest of these to all. Until then ranks continue to that step, so that no synchronous
 * peer waits for ever. In the same way they agree on the step of a checkpoint.
 */
#ifndef DSTRAIN_RUNTIME_TRAIN_GATE_H
#define DSTRAIN_RUNTIME_TRAIN_GATE_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>

/* Reason of a stop. */
enum gate_stop {
	GATE_STOPS,
	GATE_ENDS,  /* training is complete */
	GATE_LEAVES /* the ranks go on from there in another view */
};

/* Exists as long as the process. */
struct gate {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	size_t next;	     /* lock: first step not begun */
	size_t hold;	     /* lock: step to wait before until `until` is known */
	size_t until;	     /* lock: first step not to begin */
	size_t save;	     /* lock: step to write a checkpoint before; SIZE_MAX: none */
	enum gate_stop stop; /* lock: reason of the one at `until` */
};

void gate_init(struct gate *gate, size_t first_step);
/* Called before a step: whether it may begin. Blocks while held. False: stop here. */
bool gate_pass(struct gate *gate, size_t step);
/* As gate_pass, but in place of blocking it returns false, and changes nothing then. */
bool gate_try(struct gate *gate, size_t step);
size_t gate_hold(struct gate *gate);		 /* returns the step held at */
void gate_until(struct gate *gate, size_t step); /* ends the hold */
/* Sleeps until `until` (clock_now); false if the rank has to hold or stop earlier. */
bool gate_sleep(struct gate *gate, double until);
bool gate_closes(struct gate *gate);		 /* gate_until was called */
void gate_end(struct gate *gate, size_t step);	 /* as gate_until, and training is complete there */
bool gate_ends(struct gate *gate);		 /* gate_end was called */
void gate_leave(struct gate *gate, size_t step); /* as gate_until, for another view */
bool gate_leaves(struct gate *gate); /* gate_leave was called; waits for the end of a hold */
void gate_save(struct gate *gate, size_t step);	 /* ends the hold: a checkpoint before this step */
bool gate_saves(struct gate *gate, size_t step); /* it is due before this step */
/* For ranks without common steps: true once after gate_save. */
bool gate_take_save(struct gate *gate);

#endif
