/* One launch of a run's workers, from the start or a checkpoint to their end. */
#ifndef DSTRAIN_CMD_TRAIN_ATTEMPT_H
#define DSTRAIN_CMD_TRAIN_ATTEMPT_H

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/orchestrator/launch.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/programs.h"
#include "lib/rundir/progress.h"

struct train;

/* Zeroed is valid. Stays where it is until it is released. */
struct attempt {
	struct buf recipe, plan;
	struct collect collect;
	struct programs programs;
	struct launch launched;
	enum supervise_end end;
	struct error err; /* for any end except DONE and STOPPED */
};

/* Trains with the hosts, the plan and the checkpoint of `train`. Returns -1, with the reason
 * logged, if it did not get to launch workers. */
int attempt_run(struct attempt *attempt, struct train *train);
/* A collector for checkpoints of the present recipe and hosts; the caller releases it. */
struct collect attempt_collect(const struct train *train);
struct progress_totals attempt_totals(const struct attempt *attempt);
void attempt_release(struct attempt *attempt);

#endif
