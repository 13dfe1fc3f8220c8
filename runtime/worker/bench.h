/* A rank that measures a collective instead of training: dstrain bench. */
#ifndef DSTRAIN_RUNTIME_WORKER_BENCH_H
#define DSTRAIN_RUNTIME_WORKER_BENCH_H

/* Thread function like rank_train_main: reports READY, DONE or FAILED, and rank 0 a ROW for each
 * size. */
void *bench_main(void *rank);

#endif
