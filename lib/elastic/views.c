/* The state that an elastic run takes from one view to the next. */
#include "lib/elastic/views.h"

#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/launch.h"
#include "lib/orchestrator/rescue.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/progress.h"

void views_keep_hosts(struct views *views, struct hosts *hosts)
{
	ARRAY_APPEND(views->hosts, views->count, hosts->entries);
	*hosts = (struct hosts){ 0 };
}

/* Ranks of asynchronous strategies only estimate the global step. The last step is always left to
 * do, because training ends with it. */
uint64_t views_kept(const struct views *views, const struct views_run *run)
{
	const struct progress_totals *totals = run->totals;
	uint64_t step = survivors_step(&views->survivors, NULL);

	if (step == 0 || !run->asynchronous)
		return step;
	if (totals->here_s == 0 && step < run->saved_step) /* adopted, but cut off long before */
		return 0;
	step = step > totals->step ? step : totals->step;
	return totals->steps && step >= totals->steps ? totals->steps - 1 : step;
}

bool views_inherit(struct views *views, const struct views_run *run, const struct hosts *hosts,
		   struct manifest *start)
{
	const struct progress_totals *totals = run->totals;

	views->inherited = hosts ? survivors_step(&views->survivors, hosts) : 0;
	if (views->inherited == 0)
		return false;
	start->step = views_kept(views, run);
	start->elapsed_s = totals->elapsed_s;
	start->best = totals->best;
	views->saved = run->saved_step == start->step;
	views->evaluated = false;
	for (size_t i = 0; i < totals->eval_count; i++)
		views->evaluated |= totals->evals[i].step == start->step;
	return true;
}

int views_save(struct views *views, const struct views_run *run, struct collect *collect,
	       uint64_t step, struct error *err)
{
	const struct rescue rescue = { .survivors = &views->survivors,
				       .collect = collect,
				       .server = run->server,
				       .replicated = run->replicated,
				       .step = step,
				       .elapsed_s = run->totals->elapsed_s };

	collect->likeness.best = run->totals->best;
	return rescue_run(&rescue, err);
}

void views_launch(struct views *views, const struct views_run *run, struct launch *launch)
{
	launch->survivors = &views->survivors;
	launch->inherited = views->inherited;
	launch->replicated = run->replicated;
	launch->evaluated = views->evaluated;
	launch->saved = views->saved;
}

void views_release(struct views *views)
{
	survivors_release(&views->survivors);
	for (size_t i = 0; i < views->count; i++)
		free(views->hosts[i]);
	free(views->hosts);
	*views = (struct views){ 0 };
}
