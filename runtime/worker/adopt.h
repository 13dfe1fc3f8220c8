/* A rank that runs an unchanged PyTorch script and communicates for it: model.command. */
#ifndef DSTRAIN_RUNTIME_WORKER_ADOPT_H
#define DSTRAIN_RUNTIME_WORKER_ADOPT_H

/* Thread function: reports READY, steps, and DONE or FAILED; returns NULL. */
void *adopt_main(void *rank);

#endif
