/* Shared by the files that supervise workers: the state of their ranks, and of the run. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_WATCH_H
#define DSTRAIN_LIB_ORCHESTRATOR_WATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/error.h"
#include "lib/orchestrator/halt.h"
#include "lib/protocol/control.h"
#include "lib/protocol/straggler.h"

struct channel;
struct pollfd;
struct restore;
struct supervise;

struct seat {
	struct control_address address;
	bool listening, ready, held, done;
	bool suspended; /* its launched program */
	uint64_t held_step;
};

struct watch {
	struct supervise *s;
	struct seat *seats; /* [world] */
	struct pollfd *polls;
	uint32_t listening, ready, held, done;
	struct restore *restore; /* a checkpoint that is being sent; NULL: none */
	bool started, holding;	 /* START was sent; HOLD was sent, to stop */
	bool saving;		 /* HOLD was sent, for a checkpoint */
	bool leaving;		 /* HOLD was sent, to leave the view */
	bool breaking;		 /* a rank is lost, and the others leave the view at once */
	double saved;		 /* time of START, then of the last such HOLD */
	uint64_t due;	   /* step of the checkpoint that synchronous ranks write next; or last */
	double arrived;	   /* time at which the last checkpoint was still on its way */
	uint64_t complete; /* step of the newest checkpoint, when changes were last heeded */
	double polled;	   /* time of the last poll */
	bool moved;	   /* it found messages of workers, or their ends */
	struct halt halt;
	struct straggler straggler;
	double cut;		 /* last message of a host that was cut off since; 0: none is */
	double failed;		 /* time of the first failure; 0: none */
	bool asynchronous;	 /* ranks have no common steps */
	bool kernels_differ;	 /* warned about, once */
	bool own_failure;	 /* a rank reported an error of its own */
	bool diverged;		 /* and that was a loss or weights that are not finite */
	bool rejected;		 /* a host cannot join, and the run continues without it */
	bool broken;		 /* the orchestrator itself failed: it handles no more messages */
	bool peer_failure;	 /* a rank reported that a peer is lost */
	struct error failure;	 /* the failure to report */
	struct channel *failing; /* the worker that reported it; NULL: it is the orchestrator's */
};

/* Records the time of a failure. */
void watch_fail(struct watch *w);
/* Records a failure of the orchestrator itself, such as a full disk. */
void watch_fail_here(struct watch *w, const struct error *why);
/* Records an invalid message from a worker as its failure. */
void watch_fail_worker(struct watch *w, struct channel *channel, const struct error *why);
void watch_tell_all(struct watch *w, enum control_type type);
/* Sends more of the checkpoint, if there is one, and START after its end. */
void watch_restore(struct watch *w);
/* After a loss: completes the figures of the steps that the others have kept. */
void watch_settle(struct watch *w);
/* Handles a message of a worker. */
int watch_take(struct watch *w, struct channel *channel, const struct control_frame *frame,
	       struct error *err);

#endif
