/* Decides whether a run may report an epsilon. */
#include "cmd/train/train_privacy.h"

#include <fnmatch.h>
#include <string.h>

#include "cmd/cli/job_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/command.h"
#include "cmd/train/train.h"
#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/rundir/history.h"
#include "lib/rundir/layout.h"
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

/* Prints the settings on which the privacy loss of a step depends. */
static void print_noise(const struct settings *recipe, struct buf *out)
{
	static const char *const keys[] = { "compress*.epsilon", "compress*.delta",
					    "compress*.noise", "compress*.match" };

	for (const struct setting *s = recipe->entries; s < recipe->entries + recipe->count; s++)
		for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
			if (fnmatch(keys[i], s->key, 0) == 0)
				buf_addf(out, "%s=%s\n", s->key, s->values[0]);
}

/* The ranks compute the loss of all steps from the current settings. */
static bool changes_noise(const struct train *train)
{
	SCOPED(job_load_release) struct job_load before = { .trained = true, .recorded = true };
	SCOPED_FREE char *recipe = rundir_file(&train->rundir, RUNDIR_RECIPE);
	SCOPED_BUF struct buf was = { 0 }, is = { 0 };

	/* Other keys may be invalid without this command's flags, which does not matter here. */
	job_load(&before, recipe, &(struct job_flags){ 0 });
	print_noise(&before.resolved, &was);
	print_noise(&train->load->resolved, &is);
	return strcmp(buf_text(&was), buf_text(&is)) != 0;
}

/* The checkpoint covers the steps before it, even if their metrics were lost. The metrics cover
 * later steps, whose messages were also sent, and runs without checkpoints. */
void train_privacy_resume(struct train *train, bool edited)
{
	struct history history;

	if (job_privacy(&train->load->job) != JOB_SECRET_NOISE)
		return;
	history = history_read(train->rundir.path, 0);
	if ((train->restore_dir && !train->restore.is_private) ||
	    (history.last_step && !result_has_epsilon(history.last_step)))
		withhold_epsilon(train, "the earlier steps have no privacy guarantee");
	else if (edited)
		withhold_epsilon(train, "the run's recipe was edited, so the noise of the earlier "
					"steps is unknown");
	else if ((train->restore_dir || history.last_step) && changes_noise(train))
		withhold_epsilon(train, "the earlier steps had other noise settings");
	history_release(&history);
}

/* The ranks count steps from the command's latest start, and it may build another model. */
void train_privacy_restart(struct train *train)
{
	if (job_privacy(&train->load->job) == JOB_SECRET_NOISE && command_restarts(train))
		withhold_epsilon(train, "it would not cover the command's earlier starts");
}

bool train_is_private(const struct train *train)
{
	return job_privacy(&train->load->job) == JOB_SECRET_NOISE && !train->unprotected;
}
