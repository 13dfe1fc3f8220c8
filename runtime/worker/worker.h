/* A worker process: control messages on stdin and stdout, ranks as threads. */
#ifndef DSTRAIN_RUNTIME_WORKER_WORKER_H
#define DSTRAIN_RUNTIME_WORKER_WORKER_H

#include <stdbool.h>

struct orphan_terms;

/* Serves the orchestrator over `in` and `out` until it closes `in` or sends ABORT, and then exits
 * the process, with status 0 if the ranks had finished and 1 otherwise. `terms` apply until a plan
 * arrives (see orphan.h). `adopted` is set if a new orchestrator has adopted the worker. */
_Noreturn void worker_main(int in, int out, const struct orphan_terms *terms, bool adopted);

#endif
