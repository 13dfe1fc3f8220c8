/* Logs the gain from `--auto`, or from a single host, for a run that mostly waits. Warns if a
 * method has not converged. */
#ifndef DSTRAIN_CMD_TRAIN_STATE_TRAIN_ADVICE_H
#define DSTRAIN_CMD_TRAIN_STATE_TRAIN_ADVICE_H

#include "runtime/job/method.h"

#include "cmd/planning/network.h"

struct progress_env;
struct progress_totals;
struct waiting;

/* Zeroed is valid. */
struct train_advice {
	struct network_env env;	     /* of the run */
	const struct links *planned; /* borrowed; may have no rates */
	struct waiting *waiting;     /* of the current attempt */
	char *text;		     /* logged once in all attempts; NULL: none yet */
	struct loss_trend trend;     /* only for a method with a `review` rule */
};

/* Sets env->advise for a new attempt, if the run may get advice. Needs `env` and `planned`. */
void train_advice_watch(struct train_advice *advice, struct progress_env *env);
/* Call it when the run has completed. */
void train_advice_end(const struct train_advice *advice, const struct progress_totals *totals);
void train_advice_release(struct train_advice *advice);

#endif
