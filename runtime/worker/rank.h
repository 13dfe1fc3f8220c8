/* A rank in a worker process, of any kind: its connections and its reports to the orchestrator. */
#ifndef DSTRAIN_RUNTIME_WORKER_RANK_H
#define DSTRAIN_RUNTIME_WORKER_RANK_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "runtime/gpu/gpu_watch.h"
#include "runtime/train/activity.h"
#include "runtime/train/gate.h"
#include "runtime/train/state_lock.h"
#include "runtime/transport/transport.h"

struct announcement;
struct buf;
struct checkpoint_memory;
struct checkpoint_reader;
struct control_plan;
struct control_ready;
struct dataset;
struct error;
struct fork_server;
struct job;
struct rank_plan;
struct outbox;
struct parts;

/* Environment common to the ranks of one process. Borrowed; constant while ranks run. */
struct rank_env {
	const struct job *job;
	const struct control_plan *plan;
	const struct dataset *train, *test;
	struct file_watch *inputs;	   /* may be NULL */
	const struct rank_plan *rank_plan; /* communication plan; may be NULL */
	const struct net_peer *peers;	   /* [world] */
	struct outbox *outbox;
	struct announcement *announcement; /* see adopt.h */
	void *hub;			   /* may be NULL */
	struct fork_server *forks;	   /* NULL unless the process has a single rank */
	double began;			   /* clock_now when the plan arrived */
	/* Blocks until the orchestrator sends START. */
	void (*wait_start)(void *arg);
	void *arg;
};

struct rank {
	const struct rank_env *env;
	unsigned rank;
	int listener;
	unsigned char key[NET_KEY_BYTES]; /* erased once the net is open */
	struct activity activity;
	struct gpu_watch gpu_watch;
	struct gate gate; /* created by the worker, as HOLD may arrive at any time */
	/* Receives checkpoint files between READY and START; NULL before that. */
	struct checkpoint_reader *_Atomic reader;
	char *store; /* from START; see struct checkpoint_parts */
	pthread_t thread;
	struct net_relay relay_service; /* requests relays from the orchestrator */
	_Atomic uint64_t sent;		/* since the last heartbeat */
	atomic_bool stack_wanted;	/* set for the inspector, which clears it */
	atomic_bool hurries;		/* HURRY has arrived */

	/* For the next view. */
	struct checkpoint_memory
		*memory; /* borrowed; state retained by this rank or its predecessor */
	struct state_lock state;
	struct parts *_Atomic parts; /* state to retain; NULL: not ready, or already retained */
	struct net *_Atomic net;     /* to be aborted; NULL: none */
	pthread_mutex_t net_lock;    /* held by a command's rank to clear `net`, and by rank_drop */
	atomic_bool over;
	atomic_bool done; /* it finished all steps of the run, not only of its view */
};

/* Adds the rank's state to a heartbeat if it has computed or waited for long. If it hangs in a GPU
 * library, reports FAILED and exits. Call it from another thread. */
void rank_watch(struct rank *rank, struct buf *frames);
/* Makes the rank leave its view by failing all its waits. Call it from another thread. */
void rank_abort(struct rank *rank);
void rank_drop(struct rank *rank, int peer); /* net_drop, from another thread */

/* Counts the ranks below `limit` that are on this rank's host. */
size_t rank_count_local(const struct rank *rank, uint32_t limit);

/* Sets up a zeroed rank, which lasts until the process ends. `index` counts within the process. */
void rank_init(struct rank *rank, const struct control_plan *plan, uint32_t index);
/* Handles the payload of a CONTROL_RELAY message, which may arrive before the rank connects. */
void rank_take_relay(struct rank *rank, uint32_t world, uint64_t message);
/* Connects to the peers, for any kind of rank; NULL and err if they cannot be reached. */
struct net *rank_connect(struct rank *rank, struct error *err);
/* Makes libraries that open their own connections use the transport's network. */
void rank_select_interface(const struct rank *rank);
/* Reports READY, and blocks until START. For ranks without a model. `known` may be NULL. */
void rank_await_start(const struct rank *rank, const struct control_ready *known);
void rank_done(const struct rank *rank,
	       size_t completed);	      /* reports DONE after `completed` steps */
void rank_warn(void *rank, const char *text); /* shows a warning on the user's terminal */
/* Reports FAILED, and aborts the net (may be NULL) for all ranks. */
void rank_fail(const struct rank *rank, struct net *net, struct error *err);

#endif
