/* The state that an elastic run carries from one view (lib/protocol/view.h) to the next. */
#ifndef DSTRAIN_LIB_ELASTIC_VIEWS_H
#define DSTRAIN_LIB_ELASTIC_VIEWS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/orchestrator/survivors.h"

struct collect;
struct control_server;
struct error;
struct host;
struct hosts;
struct launch;
struct manifest;
struct progress_totals;

/* Zeroed is valid. */
struct views {
	struct survivors survivors;
	uint64_t inherited;    /* step that the survivors hold; 0: start from a checkpoint */
	bool evaluated, saved; /* as in struct view_state_source */
	struct host **hosts;   /* [count] host arrays of earlier views, which sessions borrow */
	size_t count;
};

/* The current state of the run. All borrowed. */
struct views_run {
	const struct progress_totals *totals;
	uint64_t saved_step;	       /* of the newest checkpoint */
	bool replicated, asynchronous; /* properties of the strategy */
	struct control_server *server;
};

/* Takes ownership of the last view's host array, and zeroes *hosts. */
void views_keep_hosts(struct views *views, struct hosts *hosts);
/* Returns the step of the survivors' weights, or 0 if they hold none. */
uint64_t views_kept(const struct views *views, const struct views_run *run);
/* Starts the next view from the state of the survivors on `hosts`, and sets its position in
 * `start`. Returns false if they hold none, or if `hosts` is NULL. */
bool views_inherit(struct views *views, const struct views_run *run, const struct hosts *hosts,
		   struct manifest *start);
/* Writes the survivors' state as the checkpoint of `step`, and dismisses them. */
int views_save(struct views *views, const struct views_run *run, struct collect *collect,
	       uint64_t step, struct error *err);
void views_launch(struct views *views, const struct views_run *run, struct launch *launch);
void views_release(struct views *views);

#endif
