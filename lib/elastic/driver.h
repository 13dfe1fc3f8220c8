/*
 * Decides what a run does next, from its first attempt to its end. An attempt is one launch of the
 * workers. A fixed run ends with its first attempt, unless that asks for another; an elastic run
 * also retries. The driver performs no
 * I/O and reads no clock: the caller reports the facts and carries out the actions.
 *
 * The driver never abandons weights that a worker holds: the next attempt inherits them, or they
 * are saved first.
 */
#ifndef DSTRAIN_LIB_ELASTIC_DRIVER_H
#define DSTRAIN_LIB_ELASTIC_DRIVER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/orchestrator/supervise.h"

enum driver_action {
	DRIVER_TRAIN, /* launch an attempt, and report it with driver_report */
	DRIVER_WAIT,  /* call again shortly */
	DRIVER_ADOPT, /* look for workers on the hosts that are `unasked` */
	DRIVER_SAVE,  /* write a checkpoint from the connected workers, and dismiss them */
	DRIVER_END    /* `end` holds the outcome */
};

/* The caller sets the members of the first block, and zeroes the others. Times are in seconds. */
struct driver {
	bool elastic;
	double patience_s;   /* maximum time without enough hosts, or without a new step */
	double link_s;	     /* maximum wait for the hosts that hold the weights */
	uint64_t step;	     /* last completed step */
	bool unsaved;	     /* workers may hold steps that no checkpoint has */
	bool restarts;	     /* every attempt restarts a command, which has its own checkpoints */
	size_t max_restarts; /* after failures of that command */

	bool inherits;		/* with DRIVER_TRAIN: start from the workers' weights */
	bool ended, timed_out;	/* timed_out: the run ends because it has too few hosts */
	enum supervise_end end; /* valid once `ended` */
	unsigned attempts;
	size_t crashes;	   /* attempts in which the command started, and failed or lost a host */
	unsigned failures; /* consecutive attempts that failed without a new step */
	uint64_t furthest; /* highest completed step; more than `step` while steps are repeated */
	uint64_t saving;   /* step of the last action, if that was DRIVER_SAVE */
	bool adopting;	   /* the last action was DRIVER_ADOPT */
	bool searching;	   /* the run is `unsaved`, and no connected worker held any weights */
	/* Times of the last new step, of the start of the wait for hosts, of its end, and of the
	 * end of the last adoption; 0: none. */
	double progressed, waiting, ready, adopted;
};

struct driver_facts {
	double now;
	bool stop;	/* requested by the user */
	size_t ranks;	/* ranks that can train now; 0: too few */
	bool owned;	/* there would be enough ranks if the owners did not need their hosts */
	uint64_t saved; /* step of the newest checkpoint */
	uint64_t kept;	/* newest step that a connected worker holds; 0: none */
	bool kept_next; /* such a worker is on a host of the next attempt */
	size_t unasked; /* hosts that may have waiting workers and have not been reached yet */
};

struct driver_attempt {
	enum supervise_end end;
	double now;
	bool stop;
	bool began;	/* training started */
	bool alone;	/* a script ran its own training loop, without checkpoints */
	bool again;	/* it ended in order to continue on other hosts, or with a safer strategy */
	bool paused;	/* it had been asked to end for a change of hosts */
	uint64_t step;	/* last completed step; valid if `began` */
	uint64_t steps; /* total for the run; 0: unknown */
	uint64_t saved;
	double stepped; /* time of its last step */
};

enum driver_action driver_next(struct driver *driver, const struct driver_facts *facts);
void driver_report(struct driver *driver, const struct driver_attempt *attempt);
/* Ends the run after an error that another attempt would not fix. */
void driver_abandon(struct driver *driver, enum supervise_end end);

/* Compares the hosts of the running attempt with those available for the next attempt. */
struct driver_change {
	size_t ranks, next_ranks; /* next_ranks 0: too few */
	size_t staying;		  /* ranks common to both */
	bool evicted;		  /* an owner needs one of the hosts */
	bool removed;		  /* the user has removed one of the ranks */
	bool settling;		  /* more hosts may be ready soon */
	bool skips;		  /* the attempt has long been skipping the samples of lost ranks */
	bool identical;		  /* every rank has the whole state of the run */
};

/* Decides whether, and how, the running attempt ends for a change of hosts. */
enum supervise_pause driver_pause(const struct driver_change *change);

#endif
