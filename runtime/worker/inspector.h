/* A thread that observes the scripts or commands of a worker: it measures their memory, notices
 * their progress, and logs their Python stacks on request. */
#ifndef DSTRAIN_RUNTIME_WORKER_INSPECTOR_H
#define DSTRAIN_RUNTIME_WORKER_INSPECTOR_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

struct control_beat;
struct outbox;
struct rank;

/* Zeroed is valid: the ranks run no program. */
struct inspector {
	struct rank *ranks; /* [count]; borrowed for the life of the process, like `outbox` */
	atomic_size_t count;
	struct outbox *outbox;
	_Atomic uint64_t memory_bytes; /* 0: not measured */
	_Atomic double progressed;     /* clock_now of the last step or message of any rank */
	uint64_t open_bytes;  /* size of the files that were open for writing at the last report */
	uint64_t unsaved_kib; /* least data waiting for the host's disks since they last grew */
	double writes_until;
};

void inspector_start(struct inspector *inspector, struct rank *ranks, size_t count,
		     struct outbox *outbox);
/* Makes the thread log the stack of a rank, and answer with CONTROL_PLACE. Does not block. */
void inspector_request(struct inspector *inspector, unsigned rank);
/* Sets the memory, idle time and writes in a heartbeat that has sent_bytes. Does not block. */
void inspector_report(struct inspector *inspector, struct control_beat *beat);

#endif
