/* Progress display for programs started with --launch, which report no steps. */
#ifndef DSTRAIN_LIB_RUNDIR_PROGRAMS_H
#define DSTRAIN_LIB_RUNDIR_PROGRAMS_H

#include <stdbool.h>
#include <stdint.h>

struct control_server;
struct error;
struct progress_totals;
struct rundir;

struct programs {
	/* Set by the caller, all borrowed. */
	const char *command;
	const struct rundir *rundir;
	bool live; /* `live` and `quiet`: as in struct progress_env */
	bool quiet;

	double began, shown, told, checked; /* began 0: not yet */
	char *said;			    /* last line of their output; NULL: none */
};

/* Starts the clock, and marks the run directory as containing results. */
int programs_begin(struct programs *programs, uint32_t count, struct error *err);
/* Periodically shows the running time and the last line of output (may be NULL), on the terminal
 * and to attached clients. Fails if the run directory has been removed. */
int programs_show(struct programs *programs, const char *said, struct control_server *server,
		  struct error *err);
struct progress_totals programs_totals(const struct programs *programs);
void programs_release(struct programs *programs);

#endif
