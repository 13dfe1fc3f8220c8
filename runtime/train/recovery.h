/*
 * Keeps a rank's state recoverable in an elastic run. When the membership changes, the state after
 * the last completed step is written to an in-memory checkpoint, from which the next view resumes.
 */
#ifndef DSTRAIN_RUNTIME_TRAIN_RECOVERY_H
#define DSTRAIN_RUNTIME_TRAIN_RECOVERY_H

#include <stdbool.h>
#include <stddef.h>

struct checkpoint_memory;
struct checkpoint_parts;
struct error;
struct group;
struct net;
struct state_lock;

/* The caller initialises the first group of members. */
struct recovery {
	struct state_lock *lock; /* NULL: the run is not elastic */
	bool inherits;		 /* training resumes from the state of a previous view */
	bool evaluated, saved;	 /* that view evaluated or checkpointed its last step, if due */

	const struct checkpoint_parts *parts; /* borrowed */
	size_t first_step;
	bool readable;	  /* other threads may read the state while this thread computes */
	size_t completed; /* steps that the state includes */
	bool common;	  /* see struct checkpoint_memory */
	const float *weight;
	float *copy; /* weights from before the current average; NULL: no copy is needed */
};

/* Call it before the first step of any run. `averages`: the weights may be averaged in place. */
void recovery_init(struct recovery *recovery, const struct checkpoint_parts *parts,
		   size_t first_step, bool averages);
/* Writes the state after the last completed step. No other thread may modify the state. */
int recovery_write(const struct recovery *recovery, unsigned rank, struct checkpoint_memory *memory,
		   struct error *err);
/* Collective. Averages the weights, so that the next view resumes as from a checkpoint. */
int recovery_leave(struct recovery *recovery, struct net *net, const struct group *world,
		   size_t completed, struct error *err);

/* Bracket code that may block but does not modify the state, so that another thread can take it.
 * recovery_lock never returns if one did. */
void recovery_unlock(struct recovery *recovery);
void recovery_lock(struct recovery *recovery);

/* Bracket an in-place average of the weights. If a peer is lost halfway, the weights from before
 * the average are recovered. */
void recovery_begin_average(struct recovery *recovery);
void recovery_end_average(struct recovery *recovery);

#endif
