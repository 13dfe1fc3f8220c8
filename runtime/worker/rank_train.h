/* A rank that trains: builds its parts, connects, restores its state, trains and finishes. */
#ifndef DSTRAIN_RUNTIME_WORKER_RANK_TRAIN_H
#define DSTRAIN_RUNTIME_WORKER_RANK_TRAIN_H

struct rank;

/* Thread function: reports READY, steps, DONE or FAILED through the outbox; returns NULL. */
void *rank_train_main(void *rank);

/* Saves the state after the last step in rank->memory, as soon as that state is stable. If no newer
 * state is available by the deadline (clock_now), keeps the previous state. Call it from another
 * thread; the rank may stay blocked afterwards. */
void rank_train_keep(struct rank *rank, double deadline);

#endif
