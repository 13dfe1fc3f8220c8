/* Shows where Python scripts are when a run waits for them, and enforces train.stall_timeout. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_STALL_H
#define DSTRAIN_LIB_ORCHESTRATOR_STALL_H

#include <stdbool.h>
#include <stdint.h>

struct control_frame;
struct error;
struct watch;

/* Why ranks were asked for their stacks. */
enum stall_cause {
	STALL_NONE,
	STALL_STRAGGLER, /* others wait for one rank */
	STALL_IDLE,	 /* no rank makes progress */
	STALL_TIMEOUT,	 /* the same, for longer than the limit */
	STALL_GRACE	 /* the grace period of a stop is about to expire */
};

/* Zeroed is valid. */
struct stall {
	enum stall_cause cause; /* of the requests that are under way */
	double deadline;	/* for their answers */
	double straggler_s;	/* straggler.said when last seen */
	unsigned rank;		/* the straggler that was last asked, */
	uint64_t step;		/* and its step plus 1 */
	double idle_s;		/* duration of the last stall, when it was reported */
	bool reported;		/* the current stall has been */
};

void stall_check(struct watch *w); /* call after each poll */
void stall_take_place(struct watch *w, const struct control_frame *frame);
/* After the grace period has expired, names a rank that hangs instead of advising more time. */
void stall_explain(struct watch *w, struct error *err);

#endif
