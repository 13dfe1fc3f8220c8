/* The state that an elastic run takes from one view (lib/protocol/view.h) to the next. */
#ifndef DSTRAIN_CMD_TRAIN_VIEWS_H
#define DSTRAIN_CMD_TRAIN_VIEWS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/checkpoint/best.h"
#include "lib/orchestrator/survivors.h"

struct error;
struct host;
struct hosts;
struct job;
struct launch;
struct train;

/* Zeroed is valid. */
struct views {
	struct survivors survivors;
	uint64_t inherited;    /* step that survivors have kept, to start from; 0: a checkpoint's */
	bool evaluated, saved; /* as of struct view_state_source */
	/* Step and best score that the run was resumed with; changed test data reset the score. */
	uint64_t first_step;
	struct best first_best;
	struct host **hosts; /* [count] arrays of earlier views, which sessions borrow */
	size_t count;
};

/* True if every rank has the whole state of the run. */
bool views_are_identical(const struct job *job);
/* Keeps the hosts of the last view, and zeroes *hosts. */
void views_keep_hosts(struct views *views, struct hosts *hosts);
/* The step that the survivors' weights stand for; 0: they hold none. */
uint64_t views_kept(const struct views *views, const struct train *train);
/* Sets the step and the state from which the next view starts: those of the survivors if it
 * `inherits`, else those of the newest checkpoint. */
void views_begin(struct views *views, struct train *train, bool inherits);
/* Writes the survivors' state as the checkpoint of `step`, and dismisses them. `failed`: the state
 * may be the cause of a failure, so it does not displace an older checkpoint. */
int views_save(struct views *views, struct train *train, uint64_t step, bool failed,
	       struct error *err);
void views_launch(struct views *views, const struct job *job, struct launch *launch);
/* At the end of the run: removes its copies of the user's directory from hosts. */
void views_tidy(const struct views *views, const struct train *train);
void views_release(struct views *views);

#endif
