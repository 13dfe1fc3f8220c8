/* A run of a sweep. */
#ifndef DSTRAIN_CMD_SWEEP_SWEEP_RUN_H
#define DSTRAIN_CMD_SWEEP_SWEEP_RUN_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/config/opt.h"
#include "lib/provision/code_snapshot.h"
#include "lib/rundir/inputs.h"

struct error;
struct settings;
struct sweep_run;
struct train_flags;

enum sweep_state { SWEEP_NEW, SWEEP_BEGUN, SWEEP_DONE };
enum { SWEEP_TAKEN = -1 };

/* Zeroed is valid. */
struct sweep_run {
	char *name, *dir;
	struct opt_texts set; /* KEY=VALUE, for --set */
	struct code_source source;
	char *snapshot;	      /* file with the packed snapshot of `source`; NULL: none */
	struct buf recipe;    /* with every default */
	char *record;	      /* copy of the recipe without the planner's choices */
	struct inputs inputs; /* when the sweep started */
	enum sweep_state state;
};

/* Sets only the name and the values of combination i of `grid`. */
void sweep_run_assign(struct sweep_run *run, const struct settings *grid, size_t i);
/* Reads the current state from the run directory. */
bool sweep_run_is_done(const struct sweep_run *run);
/* Checks combination i of `grid` as `dstrain run` does, and prints all problems to stderr. The run
 * directory is under --run-dir, or under runs/NAME-sweep[-NUMBER]. Returns the exit status, or
 * SWEEP_TAKEN if the latter belongs to a different sweep. */
int sweep_run_open(struct sweep_run *run, const struct settings *grid, size_t i,
		   const struct train_flags *flags, unsigned number);
/* Fails if the run was trained on inputs that differ from those at the start of the sweep. */
int sweep_run_check_recorded(const struct sweep_run *run, struct error *err);
/* Returns the flags of `dstrain run` for this combination. They borrow run->set. */
struct train_flags sweep_run_flags(const struct sweep_run *run, const struct train_flags *flags);
/* Fails if the inputs have changed since the start of the sweep. */
int sweep_run_check_current(const struct sweep_run *run, const struct train_flags *flags,
			    struct error *err);
/* Prepares the run directory and records the recipe. */
int sweep_run_prepare(const struct sweep_run *run, struct error *err);
/* Trains in a child process, from the latest checkpoint if there is one. Forwards signals to the
 * child and returns its exit status. */
int sweep_run_train(const struct sweep_run *run, const struct train_flags *flags);
void sweep_run_release(struct sweep_run *run);

/* Sets `snapshot` of each run. A sweep that has results keeps the snapshots with which it started,
 * unless `allow_changes`. */
int sweep_snapshots_prepare(struct sweep_run *runs, size_t count, bool allow_changes,
			    struct error *err);

#endif
