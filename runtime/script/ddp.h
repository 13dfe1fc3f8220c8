/*
 * The training backend for an unchanged DistributedDataParallel script. The script owns its loop,
 * data and checkpoints, and decides when training ends. The other end is dstrain/_ddp/training.py.
 *
 * If the job only sums uncompressed gradients, DDP does that through the process group, and the
 * script merely reports its steps. Otherwise its steps drive the strategy through shared memory.
 */
#ifndef DSTRAIN_RUNTIME_SCRIPT_DDP_H
#define DSTRAIN_RUNTIME_SCRIPT_DDP_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/job/backend.h"
#include "runtime/script/link.h"

struct finish;
struct group_service;
struct loop;
struct metrics;

enum ddp_stop {
	DDP_RUNNING,
	DDP_STOP_PENDING,   /* the signal follows once the script no longer defers it */
	DDP_STOP_SIGNALLED, /* the signal has been sent */
	DDP_STOP_URGENT,    /* the script must no longer wait for slow averages */
};

/* Follows the blocks of the shared memory. Keep in sync with dstrain/_ddp/status.py. */
struct ddp_status {
	_Atomic uint64_t final_steps; /* from the script: `mean` is the average after so many */
	_Atomic uint64_t stop;	      /* to the script: enum ddp_stop */
	_Atomic uint64_t defers_stop; /* from the script; see dstrain/_ddp/stop.py */
	uint64_t has_mean;  /* from the script: `mean` is filled in, and should be saved */
	uint64_t nonfinite; /* from the script: 1 + index of such a tensor, or 0 */
	uint64_t unused[3];
	float mean[]; /* on rank 0, if the ranks' weights may differ; the elements have ddp.type */
};

struct ddp {
	struct backend backend;
	/* Set by the caller. */
	struct link link;
	struct finish *finish;
	struct group_service *service;
	/* Replaces the loop's strategy by one without the ranks that are set in lost[world]. */
	int (*rebuild)(void *arg, const char *lost, struct error *err);
	int (*reset)(void *arg, struct error *err); /* discards the strategy's state */
	void *rebuild_arg;			    /* for both */

	struct ddp_status *_Atomic status; /* NULL until training starts */
	bool left;			   /* the script has ended, or closed its connection */
	atomic_bool finished;		   /* this rank has reported to `finish` */
	size_t steps;			   /* completed by the script */

	const struct job *job;
	struct sync *sync;
	const struct metrics *metrics; /* NULL until training starts */
	bool leaves;	/* the exchange applies momentum instead of the script's optimizer */
	bool follows;	/* the other ranks of this host carry all slices of the model */
	bool observes;	/* this rank exchanges nothing, and only records the script's steps */
	bool suspended; /* likewise, from the loss of a rank until MESSAGE_REBUILD */
	bool rebuilds;	/* link.text is that of MESSAGE_REBUILD */
	bool sharded;	/* by FSDP, into `slices` shards; the script keeps their average itself */
	bool changed;	/* the strategy may have changed the weights */
	bool holds;	/* backend.weight has all current weights */
	bool idled;	/* it averaged the weights while the script was waiting in a collective */
	bool stepping;	/* the script has started a step that it has not finished */
	bool may_fall_back; /* the strategy may end before the script does */
	bool falls_back;    /* link.text has the reason */
	bool has_loaded;    /* the last message was MESSAGE_RESET */
	size_t step;	    /* the current step, as the strategy counts */
	char *obstacle;	    /* a warning if `--auto` cannot exchange anything; owned, may be NULL */
	char *type;	    /* of the saved tensors, as safetensors names it; owned */
	double lr;
	int slices;   /* that the script offers; see runtime/worker/rank_slices.h. 0: it has no NCCL
		       */
	double share; /* of the samples, that this replica has */
};

/* Waits until the script describes its model in backend.outline. Returns 0 if it ends without one,
 * and sets `left`. */
int ddp_await_model(struct ddp *ddp, struct error *err);
/* Checks that the script suits the job, and sets up the backend. */
int ddp_prepare(struct ddp *ddp, const struct job *job, unsigned world, struct error *err);
/* Replaces the backend's model with this rank's slice, which is empty from index `slices` on. */
int ddp_take_slice(struct ddp *ddp, int index, double share, struct error *err);
/* Takes the script's steps until it ends, then reports to ddp->finish. */
int ddp_train(struct ddp *ddp, struct loop *loop, struct error *err);
/* From any thread. Returns true while the script defers the signal. */
bool ddp_note_stop(struct ddp *ddp, enum ddp_stop stop);
/* Saves the average of the ranks' weights, if the script has left one. */
int ddp_save_mean(struct ddp *ddp, struct loop *loop, struct error *err);
/* Returns true if the job does more than sum uncompressed gradients. */
bool ddp_needs_exchange(const struct job *job);

/* For ddp_run.c. Fails and sets `left` if the script ends instead of sending this message. */
int ddp_receive(struct ddp *ddp, enum link_message_type type, struct link_message *message,
		struct error *err);
void ddp_take_update(struct ddp *ddp, const struct link_message *message, struct backend_step *out);

extern const struct backend_ops ddp_ops; /* `free` releases the members, not the struct */

#endif
