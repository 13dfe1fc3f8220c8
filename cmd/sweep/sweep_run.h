/* A run of a sweep. */
#ifndef DSTRAIN_CMD_SWEEP_SWEEP_RUN_H
#define DSTRAIN_CMD_SWEEP_SWEEP_RUN_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/provision/code_snapshot.h"
#include "lib/rundir/inputs.h"

struct error;
struct train_flags;
struct settings;

enum sweep_state { SWEEP_NEW, SWEEP_BEGUN, SWEEP_DONE };

/* Zeroed is valid. */
struct sweep_run {
	char *name, *dir;
	char **set; /* KEY=VALUE, for --set */
	size_t set_count;
	struct code_source source;
	char *snapshot;	   /* file with the packed snapshot of `source`; NULL: none */
	struct buf recipe; /* with every default */
	char *record;	   /* file with the recipe, as the run's own may have choices of a plan */
	struct inputs inputs; /* when the sweep started */
	enum sweep_state state;
};

/* Checks combination i of `grid` as `dstrain run` does, with all problems on stderr. The directory
 * is in --run-dir, or in one after the recipe's name. Returns the exit status. */
int sweep_run_open(struct sweep_run *run, const struct settings *grid, size_t i,
		   const struct train_flags *flags);
/* Refuses a run that was trained on other inputs than those at the start of the sweep. */
int sweep_run_check_recorded(const struct sweep_run *run, struct error *err);
/* Returns the flags of `dstrain run` for this combination. Caller frees their `set`. */
struct train_flags sweep_run_flags(const struct sweep_run *run, const struct train_flags *flags);
/* Refuses inputs that have changed since the start of the sweep. */
int sweep_run_check_current(const struct sweep_run *run, const struct train_flags *flags,
			    struct error *err);
/* Readies its directory for a run, and records the recipe. */
int sweep_run_prepare(const struct sweep_run *run, struct error *err);
/* Trains in a process of its own, from the newest checkpoint if there is one. Passes signals on to
 * it. Returns its exit status. */
int sweep_run_train(const struct sweep_run *run, const struct train_flags *flags);
void sweep_run_release(struct sweep_run *run);

#endif
