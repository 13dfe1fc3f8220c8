/* Decides whether a resumed run may still report an epsilon. */
#include "cmd/train/train_privacy.h"

#include "cmd/recipe/job_load.h"
#include "cmd/train/train.h"
#include "lib/rundir/history.h"
#include "lib/rundir/result.h"
#include "lib/system/log.h"
#include "runtime/job/job_privacy.h"

/* The checkpoint covers the steps before it, even if their metrics were lost. The metrics cover
 * later steps, whose messages were also sent, and runs without checkpoints. */
void train_privacy_resume(struct train *train)
{
	struct history history;

	if (job_privacy(&train->load->job) != JOB_SECRET_NOISE)
		return;
	history = history_read(train->rundir.path, 0);
	train->unprotected = (train->restore_dir && !train->restore.is_private) ||
			     (history.last_step && !result_has_epsilon(history.last_step));
	history_release(&history);
	if (train->unprotected)
		log_warn("no epsilon is reported, because the earlier steps have no privacy "
			 "guarantee; for privacy, start a new run");
}
