/* Estimates how long a checkpoint will take to reach the orchestrator. Before the first checkpoint,
 * a worker sends test data and the checkpoint size. */
#ifndef DSTRAIN_LIB_PROTOCOL_TRIAL_H
#define DSTRAIN_LIB_PROTOCOL_TRIAL_H

#include <stdint.h>

struct buf;
struct control_frame;
struct error;

/* Zeroed is valid and means unknown. */
struct trial {
	double begun;	/* arrival of the first bytes; 0: none yet */
	double needs_s; /* estimated transfer time; 0: unknown */
};

/* Sends nothing if the checkpoint is small enough for any typical link. */
void trial_put(struct buf *out, unsigned rank, uint64_t checkpoint_bytes);
/* Warns if a checkpoint from `host` would take longer than the grace period. */
int trial_take(struct trial *trial, const struct control_frame *frame, const char *host,
	       double grace_s, struct error *err);

#endif
