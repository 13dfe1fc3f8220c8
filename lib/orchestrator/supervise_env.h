/* The workers, callbacks and results of a supervised run. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_SUPERVISE_ENV_H
#define DSTRAIN_LIB_ORCHESTRATOR_SUPERVISE_ENV_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"

struct alerts;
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
struct outputs;
struct progress;
struct programs;
struct heartbeat;

enum supervise_end {
	SUPERVISE_DONE,	   /* all steps done, last checkpoint on disk */
	SUPERVISE_STOPPED, /* ended early, after a checkpoint */
	SUPERVISE_ABORTED, /* by a second signal, or when the grace period expired */
	SUPERVISE_FAILED,  /* a rank reported a local error */
	SUPERVISE_LOST,	   /* a rank or host was lost */
};

/* Handles a ROW or SURVEY frame, with measurements of a benchmark or a probe. */
typedef int supervise_measured(void *arg, const struct control_frame *frame, struct error *err);

/* Ways to end a view, so that hosts can join or leave the run. */
enum supervise_pause {
	SUPERVISE_CONTINUE,
	SUPERVISE_SAVE, /* workers exit after a checkpoint, as on a stop request */
	SUPERVISE_LEAVE /* workers keep their state in memory for the next view */
};

/* Callbacks of an elastic run. When a worker is lost, the remaining workers leave the view.
 * Only `lost` and `owned` are required. Without `pauses`, the run waits for unreachable hosts. */
struct supervise_elastic {
	/* With `defers`, only a request of the user or of an owner may end the view. */
	enum supervise_pause (*pauses)(void *arg, bool defers);
	/* Called when training begins. `alone`: a script runs its own loop, without checkpoints. */
	void (*begun)(void *arg, bool alone);
	void (*add_status)(void *arg, struct json *status); /* membership, such as lost hosts */
	/* A host's workers failed to start or continue. `reachable`: the host is still reachable.
	 */
	void (*lost)(void *arg, const struct host *host, bool reachable, const char *why);
	/* A worker reported an error before the first step. Returns true if training can continue
	 * on the other hosts. */
	bool (*rejected)(void *arg, const struct host *host, const char *why);
	/* A host has one usable GPU fewer than it has ranks. */
	void (*lost_gpu)(void *arg, const struct host *host);
	/* The owner has reclaimed a host, so its workers must leave. */
	void (*owned)(void *arg, const struct host *host, const char *why);
	/* A command continues without a host after `step`. `why` is NULL if its owner needs it. */
	void (*dropped)(void *arg, const struct host *host, const char *why, uint64_t step);
	void *arg;
};

/* Settings of a run of a script or command. */
struct supervise_script {
	bool has_stacks;     /* ranks can log their Python stacks */
	double stall_s;	     /* train.stall_timeout */
	bool restarts;	     /* the run is elastic, but its workers keep no state */
	bool continues;	     /* on_failure is `continue` */
	size_t fewest;	     /* ranks that may continue */
	bool restores;	     /* as in struct control_plan, like the next member */
	char *shares;	     /* owned by the caller; may be NULL */
	bool has_checkpoint; /* out: the command has saved one */
	bool exited_cleanly; /* out: all ranks exited with status 0, or stopped between steps */
	uint64_t skipped;    /* out: samples that dropped ranks would have trained on */
	/* The run would be `gain` times as fast without the host of `rank`. May be NULL. */
	void (*advise_without)(const void *arg, size_t rank, double gain);
	const void *arg;
};

/* Times checkpoints in seconds of training, across the attempts of a run. Zeroed at its start. */
struct supervise_timer {
	bool begun;
	double saved_s;	   /* training time of the newest checkpoint */
	double latest_s;   /* duration of its transfer, in this attempt */
	double transfer_s; /* the shorter of the last two transfers */
	double cost_s;	   /* part of that time in which the ranks did not train */
};

struct supervise {
	struct channel *channels; /* [count], in rank order */
	size_t count;
	/* Fills in the plan of one worker, including first_rank, ranks, network, data_addr and
	 * cache_dir. NULL if the workers receive their plans otherwise. */
	void (*plan_of)(void *arg, size_t channel, struct control_plan *plan);
	void *arg;
	uint32_t world;
	struct heartbeat *heartbeat; /* serves `channels` */
	struct progress *progress;   /* NULL unless it trains */
	struct programs *programs;   /* NULL unless the ranks run a command */
	struct outputs *outputs;     /* may be NULL */
	struct collect *collect;
	struct stores *stores;	 /* NULL: checkpoints are sent directly */
	const char *restore_dir; /* a checkpoint's directory, or NULL */
	/* The checkpoint's manifest or, without restore_dir, a description of the workers'
	 * in-memory state. NULL when starting from scratch. */
	const struct manifest *restore;
	supervise_measured *measured; /* may be NULL; if set, the five fields above are NULL */
	void *measured_arg;
	bool personal;		      /* ranks may have private tensors (sync.only) */
	double seconds;		      /* time limit of training; 0: none */
	double save_s;		      /* checkpoint interval; 0: the ranks schedule checkpoints */
	double max_interval_s;	      /* checkpoint.max_interval */
	struct supervise_timer timer; /* in and out */
	double grace_s;		      /* --grace; 0: not given */
	double stop_deadline; /* out: clock_now at which a stop must be over; INFINITY: no limit */
	struct control_server *server; /* NULL: no control clients */
	struct alerts *alerts;	       /* may be NULL */
	void (*begun)(void *arg);      /* called once, when training begins; may be NULL */
	/* Called with begun_arg before any rank may train; may be NULL. */
	int (*admit)(void *arg, struct error *err);
	void *begun_arg;
	/* Called once, when a command has built its model. Appends the frames to send to all
	 * workers, if any. May block. NULL unless the recipe has model.command. */
	int (*outlined)(void *arg, const char *outline, struct buf *answer, struct error *err);
	void *outlined_arg;
	/* Takes the payload of a CONTROL_DECISION. May block. Returns 1 to make the ranks save a
	 * checkpoint and stop. NULL unless the ranks adapt. */
	int (*decided)(void *arg, const struct json *message, struct error *err);
	void *decided_arg;
	uint64_t until; /* the ranks save a checkpoint and stop after this many steps; 0: never */
	/* Opens a relay from a worker to a rank that it cannot reach directly, and returns the
	 * relay's port on the worker's host. NULL if relaying is unavailable. */
	int (*open_relay)(void *arg, const struct channel *from, const struct channel *to,
			  const struct control_address *address, unsigned lost_mtu, uint16_t *port,
			  struct error *err);
	void (*abandon)(void *arg, const struct channel *channel); /* its host has been dropped */
	const struct supervise_elastic *elastic; /* NULL: the run ends with the first lost host */
	struct supervise_script script;
	struct buf report;     /* out: details of a failure, for the user */
	uint64_t steps_before; /* of a command's earlier starts; added to the steps that ranks
				  report */
	double stepped;	       /* out: clock_now of the last step's report; 0: none */
	bool diverged;	       /* out: a loss or a weight was not finite */
	bool nonfinite;	       /* out: the reported failure is such a value, or such a gradient */
};

#endif
