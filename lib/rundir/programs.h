/* Progress display for the ranks of a command: their output and, unless started with --launch,
 * their steps. */
#ifndef DSTRAIN_LIB_RUNDIR_PROGRAMS_H
#define DSTRAIN_LIB_RUNDIR_PROGRAMS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/protocol/traffic.h"
#include "lib/rundir/echo.h"

struct control_server;
struct error;
struct metrics;
struct progress;
struct progress_totals;
struct rundir;

struct programs {
	/* Set by the caller, all borrowed. */
	const char *command;
	const struct rundir *rundir;
	bool live; /* `live` and `quiet`: as in struct progress_env */
	bool quiet;
	struct echo echo;		 /* its flags; not for --launch */
	const struct progress *progress; /* NULL for --launch, like `metrics` */
	struct metrics *metrics;
	struct {
		struct traffic traffic;
		double loss;
		uint64_t parameters;
	} before; /* totals of earlier starts, which this one continues; only with `progress` */

	double began, shown, logged, checked; /* began 0: not yet */
	uint64_t logged_steps;		      /* at the last plain line */
	char *output;			      /* last line of their output; NULL: none */
};

/* Starts the clock, and marks the run directory as containing results. */
int programs_begin(struct programs *programs, uint32_t count, struct error *err);
/* Periodically shows the progress and a line of output (may be NULL), on the terminal
 * and to attached clients. Fails if the run directory has been removed. */
int programs_show(struct programs *programs, const char *output, struct control_server *server,
		  struct error *err);
struct progress_totals programs_totals(const struct programs *programs);
void programs_release(struct programs *programs);

#endif
