/* Launches a run: connects to the hosts, provisions them, starts one worker per slot, and
 * supervises the workers until they exit. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_LAUNCH_H
#define DSTRAIN_LIB_ORCHESTRATOR_LAUNCH_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/orchestrator/supervise.h"

struct control_bench;
struct error;
struct host_sessions;
struct hosts;
struct outputs;
struct provision_files;
struct rundir;
struct survivors;

/* Lets a process on one of the hosts supervise the workers instead; see cmd/unattended. */
struct launch_handover {
	/* Returns 1 if the run was handed over, and 0 to
	 * supervise it here. Control clients are served meanwhile. */
	int (*start)(void *arg, struct host_sessions *sessions, struct error *err);
	void *arg;
	bool is_done; /* out */
};

struct launch {
	const struct hosts *hosts;
	const struct provision_files *files;
	/* Connections from launch_provision, which the launch takes; may be NULL. A successful
	 * probe returns them. */
	struct host_sessions *sessions;
	bool binary_only;	     /* the workers need neither data nor an environment */
	const struct rundir *rundir; /* NULL: no logs are kept */
	const char *recipe;	     /* resolved, as text */
	bool threads;		     /* the transport runs all ranks as threads of one process */
	size_t fanout;		     /* hosts to set up in parallel */
	const struct control_bench *bench; /* NULL: none */
	const char *probe;		   /* see struct control_plan; NULL: none */
	const char *plan;		   /* see struct control_plan; NULL: none */
	/* In: workers of the previous view, to be reused. Out: workers that left this view. NULL if
	 * the run is not elastic. */
	struct survivors *survivors;
	struct outputs *outputs; /* NULL: the recipe names none */
	uint32_t restarts;	 /* see struct control_plan */
	double orphans_s;	 /* this field and the next: see struct control_plan */
	bool outlives;
	bool resumes;	    /* an earlier start of the run may have left processes on the hosts */
	uint64_t inherited; /* step of the survivors' state to start from; 0: use a checkpoint */
	bool replicated;    /* all ranks have the same weights after each step */
	bool evaluated, saved;		 /* see struct view_state_source */
	struct launch_handover handover; /* zeroed: none */
	/* The name of this host if the run was handed over to it, otherwise NULL. */
	const char *coordinator;
	/* Set by the caller, except the workers and their plan, which launch fills in. */
	struct supervise supervise;
};

/* Connects to the hosts and uploads the binary. Leaves the connections in launch->sessions, or in
 * launch->survivors if workers are waiting. Fails as `launch` does. */
enum supervise_end launch_provision(struct launch *launch, struct error *err);
/* Blocks until the run has ended and all workers except survivors have exited. Returns FAILED if
 * workers could not be started; `report` then lists every host's error, and `err` has the first. */
enum supervise_end launch(struct launch *launch, struct error *err);
/* Appends a PLAN frame with the part of a remote host's plans that is the same in all attempts. */
void launch_put_constant(struct buf *out, const char *recipe, const struct provision_files *files,
			 const struct host_sessions *sessions, size_t index);

#endif
