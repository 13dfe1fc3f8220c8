/* A rank that measures links instead of training. */
#ifndef DSTRAIN_RUNTIME_WORKER_PROBE_H
#define DSTRAIN_RUNTIME_WORKER_PROBE_H

/* Thread function like rank_train_main: reports READY, DONE or FAILED, and rank 0 a SURVEY frame
 * after each step. */
void *probe_main(void *rank);

#endif
