/* Sends the standard output and standard error of rank 0's program to the orchestrator, which keeps
 * them apart. */
#ifndef DSTRAIN_RUNTIME_WORKER_CAPTURE_H
#define DSTRAIN_RUNTIME_WORKER_CAPTURE_H

#include <pthread.h>
#include <stdatomic.h>

struct error;
struct outbox;

/* Zeroed is valid. */
struct capture {
	struct outbox *outbox; /* NULL: not started */
	int readers[2];
	int writers[2]; /* the program's standard output and standard error */
	pthread_t thread;
	atomic_bool ending;
};

int capture_start(struct capture *capture, struct outbox *outbox, struct error *err);
/* Sends the remaining output. Call it after the program has ended. */
void capture_release(struct capture *capture);

#endif
