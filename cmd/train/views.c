/* The state that an elastic run takes from one view to the next. */
#include "cmd/train/views.h"

#include <stdlib.h>

#include "cmd/cli/flags.h"
#include "cmd/train/attempt.h"
#include "cmd/train/job_load.h"
#include "cmd/train/train.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/rescue.h"
#include "runtime/job/job.h"
#include "runtime/sync/core/sync.h"

static const struct sync_strategy *strategy_of(const struct job *job)
{
	return PART_AS(&job->sync, struct sync_strategy);
}

bool views_are_identical(const struct job *job)
{
	return strategy_of(job)->replicated && !job_compresses(job);
}

void views_keep_hosts(struct views *views, struct hosts *hosts)
{
	views->hosts = xgrow(views->hosts, views->count, sizeof(*views->hosts));
	views->hosts[views->count++] = hosts->entries;
	*hosts = (struct hosts){ 0 };
}

/* Ranks of asynchronous strategies know the progress of all only roughly. At least the last step is
 * left, as training ends with it. */
uint64_t views_kept(const struct views *views, const struct train *train)
{
	const struct progress_totals *totals = &train->totals;
	uint64_t step = survivors_step(&views->survivors, NULL);

	if (step == 0 || !strategy_of(&train->load->job)->asynchronous)
		return step;
	if (totals->here_s == 0 && step < train->saved_step) /* adopted, but cut off long before */
		return 0;
	step = step > totals->step ? step : totals->step;
	return totals->steps && step >= totals->steps ? totals->steps - 1 : step;
}

void views_begin(struct views *views, struct train *train, bool inherits)
{
	const struct progress_totals *totals = &train->totals;
	struct error none;

	manifest_release(&train->restore);
	train->restore = (struct manifest){ 0 };
	free(train->restore_dir);
	train->restore_dir = NULL;
	views->inherited = inherits ? survivors_step(&views->survivors, &train->hosts) : 0;
	if (views->inherited == 0) {
		train_find_checkpoint(train, &none);
		if (train->restore.step == views->first_step)
			train->restore.best = views->first_best;
		return;
	}
	train->restore.step = views_kept(views, train);
	train->restore.elapsed_s = totals->elapsed_s;
	train->restore.best = totals->best;
	views->saved = train->saved_step == train->restore.step;
	views->evaluated = false;
	for (size_t i = 0; i < totals->eval_count; i++)
		views->evaluated |= totals->evals[i].step == train->restore.step;
}

int views_save(struct views *views, struct train *train, uint64_t step, bool failed,
	       struct error *err)
{
	struct collect collect = attempt_collect(train);
	const struct rescue rescue = { .survivors = &views->survivors,
				       .collect = &collect,
				       .server = train->server,
				       .replicated = strategy_of(&train->load->job)->replicated,
				       .step = step,
				       .elapsed_s = train->totals.elapsed_s };
	int status;

	collect.keep += failed;
	collect.likeness.best = train->totals.best;
	status = rescue_run(&rescue, err);
	if (status == 0)
		train->saved_step = step;
	collect_release(&collect);
	return status;
}

void views_launch(struct views *views, const struct job *job, struct launch *launch)
{
	launch->survivors = &views->survivors;
	launch->inherited = views->inherited;
	launch->replicated = strategy_of(job)->replicated;
	launch->evaluated = views->evaluated;
	launch->saved = views->saved;
}

void views_tidy(const struct views *views, const struct train *train)
{
	const struct survivors *survivors = &views->survivors;

	if (survivors->mark[0] && provision_has_directory(&train->files))
		host_sessions_tidy(&survivors->sessions, &train->files.workdir,
				   train->flags->fanout);
}

void views_release(struct views *views)
{
	survivors_release(&views->survivors);
	for (size_t i = 0; i < views->count; i++)
		free(views->hosts[i]);
	free(views->hosts);
	*views = (struct views){ 0 };
}
