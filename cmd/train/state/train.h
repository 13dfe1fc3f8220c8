/* The state of a run, shared by `run` and `resume`. See train_setup.h to fill it, and drive.h to
 * train. */
#ifndef DSTRAIN_CMD_TRAIN_STATE_TRAIN_H
#define DSTRAIN_CMD_TRAIN_STATE_TRAIN_H

#include <stdbool.h>

#include "cmd/train/inputs/train_snapshot.h"
#include "cmd/train/state/planner.h"
#include "cmd/train/state/role.h"
#include "cmd/train/state/train_advice.h"
#include "cmd/train/state/train_subset.h"
#include "lib/base/error.h"
#include "lib/checkpoint/manifest.h"
#include "lib/elastic/members.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/stores.h"
#include "lib/orchestrator/supervise.h"
#include "lib/orchestrator/survivors.h"
#include "lib/provision/program_inputs.h"
#include "lib/provision/provision.h"
#include "lib/rundir/inputs.h"
#include "lib/rundir/notify.h"
#include "lib/rundir/progress.h"
#include "lib/rundir/rundir.h"

struct attempt;
struct train_flags;
struct job_load;
struct control_server;
struct json;
struct elastic;
struct metrics;
struct outputs;

/* The hosts of an elastic run. */
struct train_pool {
	struct members members;
	struct hosts former; /* of the last orchestrator */
	struct supervise_elastic hooks;
	bool pausing; /* the attempt has been asked to end for a change of hosts */
};

/* See train_privacy.h. */
struct train_privacy {
	bool unprotected; /* an epsilon would not cover the earlier steps */
	double mu;	  /* of the private rounds before restore.step, replayed ones included */
};

/* The state of a command that outlasts each of its starts. */
struct train_command {
	uint64_t skipped; /* samples of dropped ranks, over all resumes */
	bool amended;	  /* `resume` has changed the command, now or earlier */
	bool restores;	  /* as in struct control_plan */
};

/* Lets a feature take part in the attempts of a run; see cmd/unattended. All are optional. */
struct train_hooks {
	void (*launch)(void *arg, struct attempt *attempt); /* changes its settings */
	void (*ended)(void *arg, struct attempt *attempt);  /* may change its end */
	const char *(*obstacle)(void *arg); /* why an elastic run must not train now, or NULL */
	void (*finished)(void *arg, bool lacks_hosts); /* before the result is recorded */
	void *arg;
};

/* Zeroed is valid and empty. */
struct train {
	const struct train_flags *flags; /* borrowed, like `load` */
	struct job_load *load;
	struct hosts hosts; /* those that train */
	struct train_subset subset;
	struct program_inputs program_inputs;
	struct opt_texts variables; /* as "NAME=value"; set by train_hosts */
	struct provision_files files;
	struct inputs inputs;	      /* set by train_files */
	struct input_history history; /* inputs of earlier steps; includes `inputs` once recorded */
	bool inputs_recorded;
	struct json *owners; /* see list_owners in attempt.c */
	struct json *census; /* of the hosts that train; see train_census.h */
	struct train_snapshot snapshot;
	struct rundir rundir;
	struct train_plan plan;
	struct json *layout; /* of the current attempt; NULL: the recipe asks for none */
	char *restore_dir;   /* NULL: start from the first step */
	struct manifest restore;
	struct survivors survivors;
	struct stores stores;
	struct train_privacy privacy;
	struct train_command command;
	struct control_server *server; /* set by train_open, like `alerts` and `started` */
	struct alerts alerts;
	struct metrics *metrics;
	double started;		       /* start of the run in Unix time; 0: not open yet */
	struct json *result;	       /* set by train_close, for --notify */
	struct elastic *elastic;       /* NULL: a fixed run */
	const struct train_pool *pool; /* part of `elastic` */
	struct outputs *outputs;       /* during train_launch; NULL: nothing is collected */
	struct error gone;	       /* set if the run directory is no longer usable */
	struct progress_totals totals; /* summed over all attempts */
	enum supervise_end gave_up;    /* how the run ends if no attempt can be launched */
	struct error reason;	       /* see train_give_up */
	struct train_advice advice;
	struct supervise_timer timer;
	struct train_hooks hooks;
	enum role_kind role;
	const char *coordinator; /* the name of this host, for ROLE_COORDINATING */
	bool is_handed_over;	 /* out: a host supervises the attempt, so there is no result yet */
	bool begun;		 /* training has started */
	uint64_t saved_step;	 /* out: newest checkpoint, or 1 once launched programs run */
};

struct network_env train_network(const struct train *train); /* of the hosts that train */
/* Returns the name of each rank's host. The caller releases the list. */
struct opt_texts train_rank_hosts(const struct train *train);
/* Returns true if any current or former host is remote. */
bool train_is_remote(const struct train *train);
/* Returns true if `resume` has changed the command, or is about to start a changed one. */
bool train_is_amended(const struct train *train);
bool train_uses_stores(const struct train *train); /* for large checkpoints */
/* Sets restore_dir and restore to the newest valid checkpoint. If there is none, sets restore_dir
 * to NULL and `why` to the reason. */
void train_find_checkpoint(struct train *train, struct error *why);
/* Like train_find_checkpoint, for a further attempt of a fixed run. */
void train_continue(struct train *train);
/* Returns the maximum time in seconds to wait for a host whose link is down. */
double train_link_patience(const struct train *train);
/* Likewise, for enough hosts to train. */
double train_patience(const struct train *train);
/* Opens the control server, so that other commands can watch and stop the run. Idempotent. */
void train_open(struct train *train);
/* Serves control clients briefly, between attempts. */
void train_serve(struct train *train);
/* Logs why no attempt can be launched, and records it for the run's result. Returns `status`. */
int train_give_up(struct train *train, int status, const struct error *why);
/* Records the result and sends it to all attached clients. Takes ownership of `result`. */
void train_close(struct train *train, struct json *result);
void train_store_result(const struct train *train, const struct json *result); /* as result.json */
int train_exit_status(enum supervise_end end);

#endif
