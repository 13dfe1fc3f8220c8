/* Decides whether a resumed run may still report an epsilon. */
#include "cmd/train/train_privacy.h"

#include "cmd/recipe/job_load.h"
#include "cmd/train/restart.h"
#include "cmd/train/train.h"
#include "lib/rundir/history.h"
#include "lib/rundir/result.h"
#include "lib/system/log.h"
#include "runtime/job/job_privacy.h"

static void withhold_epsilon(struct train *train, const char *reason)
{
	if (train->unprotected)
		return;
	train->unprotected = true;
	log_warn("no epsilon is reported, because %s; for an epsilon, start a new run", reason);
}

/* The checkpoint covers the steps before it, even if their metrics were lost. The metrics cover
 * later steps, whose messages were also sent, and runs without checkpoints. */
void train_privacy_resume(struct train *train)
{
	struct history history;

	if (job_privacy(&train->load->job) != JOB_SECRET_NOISE)
		return;
	history = history_read(train->rundir.path, 0);
	if ((train->restore_dir && !train->restore.is_private) ||
	    (history.last_step && !result_has_epsilon(history.last_step)))
		withhold_epsilon(train, "the earlier steps have no privacy guarantee");
	history_release(&history);
}

/* The ranks count steps from the command's latest start, and it may build another model. */
void train_privacy_restart(struct train *train)
{
	if (job_privacy(&train->load->job) == JOB_SECRET_NOISE && restart_count(train))
		withhold_epsilon(train, "it would not cover the command's earlier starts");
}
