/* Launches a run: connects to hosts, provisions them, starts a worker per slot, and supervises them
 * to the end. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_LAUNCH_H
#define DSTRAIN_LIB_ORCHESTRATOR_LAUNCH_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/orchestrator/supervise.h"

struct control_bench;
struct error;
struct hosts;
struct provision_files;
struct rundir;
struct survivors;

struct launch {
	const struct hosts *hosts;
	const struct provision_files *files;
	const struct rundir *rundir; /* NULL: no logs are kept */
	const char *recipe;	     /* resolved, as text */
	bool threads;		     /* the transport wants all ranks as threads of one process */
	size_t fanout;		     /* hosts to set up at once */
	const struct control_bench *bench; /* NULL: none */
	const char *probe;		   /* as of struct control_plan; NULL: none */
	const char *plan;		   /* as of struct control_plan; NULL: none */
	/* Workers of the last view, which are used again, and then those that have left this one;
	 * NULL: the run does not outlive its hosts. */
	struct survivors *survivors;
	double orphans_s; /* as of struct control_plan, like the next */
	bool outlives;
	bool resumes;	    /* an earlier start of the run may have left processes on the hosts */
	uint64_t inherited; /* step that survivors have kept, to start from; 0: a checkpoint's */
	bool replicated;    /* all ranks have the same weights after each step */
	bool evaluated, saved; /* as of struct view_state_source */
	/* Set by the caller, except the workers and their plan, which launch fills in. */
	struct supervise supervise;
};

/* Blocks until the run has ended and no worker is left, except survivors. FAILED if workers could
 * not be started: `report` has the problems of all hosts, `err` the first. */
enum supervise_end launch(struct launch *launch, struct error *err);

#endif
