/* One launch of a run's workers, from the first step or a checkpoint until they exit. */
#ifndef DSTRAIN_CMD_TRAIN_ATTEMPT_ATTEMPT_H
#define DSTRAIN_CMD_TRAIN_ATTEMPT_ATTEMPT_H

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/orchestrator/launch.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/programs.h"
#include "lib/rundir/progress.h"

struct train;

/* Zeroed is valid. Must not be moved in memory until it is released. */
struct attempt {
	struct buf recipe, plan;
	struct collect collect;
	struct programs programs;
	struct train *train; /* borrowed */
	struct launch launched;
	double reserved; /* epsilon of the private rounds, should the attempt fail; 0: none */
	enum supervise_end end;
	struct error err; /* set unless `end` is DONE or STOPPED */
};

/* Fills a zeroed attempt from the hosts, plan and checkpoint of `train`. */
void attempt_prepare(struct attempt *attempt, struct train *train);
/* Connects to the hosts and uploads the binary. On failure, the attempt has ended. */
int attempt_provision(struct attempt *attempt);
/* Uploads the data, and trains. Returns -1 with attempt->err if no worker was launched. */
int attempt_run(struct attempt *attempt);
/* Describes later checkpoints by the recipe and the decisions as they are now. */
void attempt_refresh(struct attempt *attempt);
/* Returns a checkpoint collector for the current recipe and hosts. The caller releases it. */
struct collect attempt_collect(const struct train *train);
struct progress_totals attempt_totals(const struct attempt *attempt);
bool attempt_is_replicated(const struct train *train); /* all ranks have the same weights */
uint64_t attempt_kept_step(const struct train *train); /* of train->survivors; 0: none */
/* Writes a checkpoint if the workers that have survived an attempt have newer weights. */
void attempt_save(struct train *train, bool failed);
void attempt_release(struct attempt *attempt);

#endif
