/* Programs that a run launches instead of training: what they are, and how long they have been
 * running. They report no steps. */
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
	bool live; /* as of struct progress_env, like the next */
	bool quiet;

	double began, shown, told, checked; /* began 0: not yet */
	char *said;			    /* last line of their output; NULL: none */
};

/* The clock starts. Marks the run directory as that of a run with results. */
int programs_begin(struct programs *programs, uint32_t count, struct error *err);
/* Shows now and then how long they have been running, with the last line of their output (may be
 * NULL), here and to attached clients. Fails if the run directory is gone. */
int programs_show(struct programs *programs, const char *said, struct control_server *server,
		  struct error *err);
struct progress_totals programs_totals(const struct programs *programs);
void programs_release(struct programs *programs);

#endif
