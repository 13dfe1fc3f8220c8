/* Supervisor state of a run and its ranks, shared by the files that supervise workers. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_WATCH_H
#define DSTRAIN_LIB_ORCHESTRATOR_WATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/error.h"
#include "lib/orchestrator/halt.h"
#include "lib/orchestrator/saver.h"
#include "lib/protocol/control.h"
#include "lib/protocol/straggler.h"

struct channel;
struct pollfd;
struct restore;
struct supervise;

struct watch_rank {
	struct control_address address;
	bool listening, ready, held, done;
	bool suspended;	     /* its launched program is suspended */
	bool survives;	     /* its script can continue without other ranks */
	bool failed, killed; /* it has reported a failure; that its program was killed */
	uint64_t held_step;
	bool asked;	 /* for its Python stack */
	char place[160]; /* its answer, as in CONTROL_PLACE */
};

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
	double started;		/* time of the last poll before training began */
	double listened;	/* time at which all ranks were listening */
};

/* The start of the latest checkpoint's transfer. */
struct watch_arrival {
	uint64_t step;
	double at, elapsed_s, steps_s; /* clock_now, the training time, and its part in steps */
	bool timed;		       /* the run's timer has been updated */
};

struct watch_stop {
	double began, checked, shown;
	double wrote, moved; /* last time that a worker was writing; that data was transferred */
	uint64_t bytes;	     /* written or transferred since the request */
	bool saves, hurries; /* a save makes progress; HURRY was sent */
};

struct watch {
	struct supervise *s;
	struct watch_rank *rank_states; /* [world] */
	struct pollfd *polls;
	uint32_t listening, ready, held, done, dropped;
	struct restore_rank *restore_ranks; /* [world]; NULL until a rank is ready */
	struct restore *restore;	    /* a checkpoint that is being sent; NULL: none */
	bool started, holding;		    /* START was sent; HOLD was sent, to stop */
	bool saving;			    /* HOLD was sent, for a checkpoint */
	bool leaving;			    /* HOLD was sent, to leave the view */
	bool breaking; /* a rank was lost, so the others leave the view immediately */
	double saved;  /* training time of the last HOLD for a checkpoint, or of the newest one */
	uint64_t due;  /* step of the next checkpoint of synchronous ranks, or of the last */
	uint64_t checkpoint_bytes; /* least size, summed over the ranks that are ready */
	struct watch_arrival arrival;
	struct saver saver;
	struct error unwritten; /* why metrics or logs are not on disk yet; empty: they are */
	uint64_t complete;	/* latest checkpoint step when pending changes were last applied */
	double polled;		/* time of the last poll */
	double probed;		/* time of the last report of a measurement */
	bool moved;		/* the last poll found worker messages or exits */
	bool transfers;		/* much has just been read, or there is something to send */
	struct halt halt;
	struct watch_stop stop;
	struct straggler straggler;
	double converting; /* until this time, a worker counts as converting data */
	struct stall stall;
	double cut;	      /* time of the last message from a now unreachable host; 0: none */
	double failed;	      /* time of the first failure; 0: none */
	bool asynchronous;    /* ranks do not step in lockstep */
	bool kernels_differ;  /* the warning has been logged */
	bool own_failure;     /* a rank reported a local error */
	bool rejected;	      /* a host cannot join, and the run continues without it */
	bool broken;	      /* the orchestrator itself failed: it handles no more messages */
	bool peer_failure;    /* a rank reported that a peer is lost */
	bool explained;	      /* a rank was killed, or reported why it left */
	bool interrupted;     /* a stopped program did not exit with status 0 */
	bool outlined;	      /* a rank has reported the model of its command */
	bool checkpointed;    /* the command has saved since changes of hosts were last applied */
	bool saves_on_signal; /* its script handles SIGTERM */
	double shares_logged; /* time at which its batch sizes were last logged */
	double rank_batch;    /* mean samples per step on rank 0; 0: not reported yet */
	unsigned divisions;   /* of its batch so far */
	struct error failure; /* the failure to report */
	struct channel *failing; /* the reporting worker; NULL: the orchestrator failed */
};

/* Records the time of a failure. */
void watch_fail(struct watch *w);
/* Records a failure of the orchestrator itself, such as a removed run directory. */
void watch_fail_here(struct watch *w, const struct error *why);
/* Records an invalid message from a worker as its failure. */
void watch_fail_worker(struct watch *w, struct channel *channel, const struct error *why);
/* Queue frames, or an empty message, for all workers that are still in the view. */
void watch_send_all(struct watch *w, const struct buf *frames);
void watch_broadcast(struct watch *w, enum control_type type);
/* After a rank is lost, finalizes the metrics of the steps that the survivors retained. */
void watch_settle(struct watch *w);
/* Handles a message from a worker. */
int watch_take(struct watch *w, struct channel *channel, const struct control_frame *frame,
	       struct error *err);

/* Startup (watch_start.c): handlers for HELLO, LISTENING and READY. */
int watch_take_hello(struct watch *w, struct channel *channel, const struct control_frame *frame,
		     struct error *err);
int watch_take_listening(struct watch *w, struct channel *channel, struct watch_rank *state,
			 const struct control_frame *frame, struct error *err);
int watch_take_ready(struct watch *w, struct watch_rank *state, const struct control_frame *frame,
		     struct error *err);
/* Sends more of the checkpoint being restored, if any, and then START. */
void watch_restore(struct watch *w);

/* Scripts (watch_script.c): handlers for WARNING, PLACE, OUTLINE, REPORT, STDOUT and STDERR. */
int watch_take_report(struct watch *w, const struct control_frame *frame, struct error *err);
void watch_take_place(struct watch *w, const struct control_frame *frame);
void watch_take_warning(const struct control_frame *frame);
int watch_take_outline(struct watch *w, const struct control_frame *frame, struct error *err);
void watch_take_output(struct watch *w, struct channel *channel, const struct control_frame *frame);
/* Shows the new lines of that output. `last`: also incomplete ones. */
void watch_echo(struct watch *w, bool last);
/* Shows the progress of a command. */
void watch_show_programs(struct watch *w);

#endif
