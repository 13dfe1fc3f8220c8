/* Identifies and logs the straggler that other ranks are waiting for, from their status reports. */
#ifndef DSTRAIN_LIB_PROTOCOL_STRAGGLER_H
#define DSTRAIN_LIB_PROTOCOL_STRAGGLER_H

#include <stdbool.h>
#include <stdint.h>

struct buf;
struct control_frame;
struct error;

#define STRAGGLER_S 2.0 /* seconds of computing or waiting before a rank reports it */

/* Status of a rank that is computing a step or waiting for other ranks. */
struct straggler_state {
	bool computes;
	uint64_t step;	/* from 1; 0: still initializing */
	double seconds; /* duration so far */
	uint32_t gpu;	/* 1 + the number of a GPU that has not responded for `seconds`; 0: none */
};

/* The latest states: the rank that has computed longest, and the one that has waited longest.
 * Zeroed is valid. */
struct straggler {
	struct straggler_sight {
		struct straggler_state state;
		unsigned rank;
		double seen; /* clock_now */
	} slow, waits;
	uint64_t steps_before; /* input: added to the steps in messages */
	double pause_s; /* input: a command may evaluate or save alone so long; 0: no command */
	double said;	/* duration shown in the last log message */
	bool said_gpu;	/* some message has named a GPU */
};

void straggler_put(struct buf *out, unsigned rank, const struct straggler_state *state);
/* Handles a CONTROL_STATE frame of a rank on `host`. Logs the straggler, and again whenever the
 * time has doubled. */
int straggler_take(struct straggler *straggler, const struct control_frame *frame, const char *host,
		   struct error *err);

#endif
