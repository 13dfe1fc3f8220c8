/* Supervises started workers from their hello to their exit. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_SUPERVISE_H
#define DSTRAIN_LIB_ORCHESTRATOR_SUPERVISE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"

struct channel;
struct control_address;
struct collect;
struct control_plan;
struct control_frame;
struct error;
struct host;
struct json;
struct manifest;
struct control_server;
struct progress;
struct programs;
struct heartbeat;

enum supervise_end {
	SUPERVISE_DONE,	   /* all steps done, last checkpoint on disk */
	SUPERVISE_STOPPED, /* ended early, after a checkpoint */
	SUPERVISE_ABORTED, /* by a second signal, or at the end of the grace time */
	SUPERVISE_FAILED,  /* a rank reported an error of its own */
	SUPERVISE_LOST,	   /* a rank or host was lost */
};

/* Handles a ROW or SURVEY frame, with measurements of a benchmark or a probe. */
typedef int supervise_measured(void *arg, const struct control_frame *frame, struct error *err);

/* Ways to end a view, so that hosts can join or leave the run. */
enum supervise_pause {
	SUPERVISE_GO_ON,
	SUPERVISE_SAVE, /* they end after a checkpoint, as on request */
	SUPERVISE_LEAVE /* they keep their state for the next view */
};

/* Callbacks of a run that outlives its hosts. Its workers leave the view when one is lost. */
struct supervise_elastic {
	enum supervise_pause (*pauses)(void *arg);
	/* Called when training begins. `alone`: a script trains by itself, without checkpoints. */
	void (*begun)(void *arg, bool alone);
	void (*tell)(void *arg, struct json *status); /* adds the hosts that are lost, and others */
	/* A host failed to start or to go on with its workers. `answers`: it said so itself. */
	void (*lost)(void *arg, const struct host *host, bool answers, const char *why);
	/* A worker reported an error before the first step. True: other hosts can train instead. */
	bool (*rejected)(void *arg, const struct host *host, const char *why);
	/* The owner of a host needs it. Its workers have to leave. */
	void (*owned)(void *arg, const struct host *host, const char *why);
	void *arg;
};

struct supervise {
	struct channel *channels; /* [count], in rank order */
	size_t count;
	/* Plan for all workers; per worker, the first_rank, ranks, network, data_addr, cache_dir
	 * come from `plan_of`. */
	void (*plan_of)(void *arg, size_t channel, struct control_plan *plan);
	void *arg;
	uint32_t world;
	struct heartbeat *heartbeat; /* serves `channels` */
	struct progress *progress;   /* NULL unless it trains */
	struct programs *programs;   /* launched instead of training; NULL: none */
	struct collect *collect;
	const char *restore_dir; /* a checkpoint's directory, or NULL */
	/* Its manifest; without restore_dir, the figures of the state that workers have kept. NULL:
	 * there is neither. */
	const struct manifest *restore;
	supervise_measured *measured; /* NULL: none; else the five members above are NULL */
	void *measured_arg;
	double seconds; /* time limit of training; 0: none */
	double save_s;	/* time between checkpoints; 0: ranks write them by themselves */
	double grace_s; /* grace time after a stop request, for a checkpoint and the exit */
	struct control_server *server; /* NULL: no control clients */
	void (*begun)(void *arg);      /* called once, when training begins; may be NULL */
	void *begun_arg;
	/* Connects the worker of a channel to a rank whose port is closed for it, by a local port;
	 * NULL: cannot. */
	int (*detour)(void *arg, const struct channel *from, const struct channel *to,
		      const struct control_address *address, unsigned lost_mtu, uint16_t *port,
		      struct error *err);
	const struct supervise_elastic *elastic; /* NULL: the run ends with the first lost host */
	struct buf report;			 /* out: details of a failure, for the user */
	double stepped; /* out: clock_now of the last step's report; 0: none */
};

/* Blocks until all workers have exited, or have left their view. For any end except DONE and
 * STOPPED, `err` has the rank and the reason. */
enum supervise_end supervise(struct supervise *s, struct error *err);

#endif
