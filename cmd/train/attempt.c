/* One launch of a run's workers. */
#include "cmd/train/attempt.h"

#include <math.h>
#include <stdlib.h>
#include <unistd.h>

#include "cmd/cli/train_flags.h"
#include "cmd/train/detach.h"
#include "cmd/train/elastic.h"
#include "cmd/train/job_load.h"
#include "cmd/train/train.h"
#include "cmd/train/train_network.h"
#include "lib/metrics/metrics.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/layout.h"
#include "lib/system/log.h"
#include "lib/system/terminal.h"
#include "runtime/transport/transport.h"

/* True if progress is a line on the terminal that is rewritten. */
static bool shows_live(const struct train_flags *flags)
{
	return !flags->common.quiet && !flags->common.verbose && !flags->detach &&
	       terminal_rewrites(STDERR_FILENO);
}

static struct progress *open_progress(struct train *train, struct error *err)
{
	const struct train_flags *flags = train->flags;
	const struct job_params *params = &train->load->job.params;
	char **names = train_network_hosts(train);
	struct metrics_env metrics = { .dir = train->rundir.path,
				       .name = params->name,
				       .recipe = &train->load->resolved,
				       .start_step = train->restore.step };
	struct progress_env env = { .rundir = &train->rundir,
				    .world = (uint32_t)hosts_slots(&train->hosts),
				    .most = train->elastic ? elastic_most(train->elastic) : 0,
				    .hosts = (const char *const *)names,
				    .live = shows_live(flags),
				    .quiet = flags->common.quiet,
				    .start_step = train->restore.step,
				    .elapsed_s = train->restore.elapsed_s };
	struct progress *progress = NULL;

	env.plan = train_plan_prediction(train);
	if (train->restore.best.by == (uint32_t)params->best)
		env.best = train->restore.best;
	metrics_close(train->metrics, NULL); /* an earlier attempt's */
	env.metrics = train->metrics = metrics_open(&params->metrics, &metrics, err);
	if (env.metrics)
		progress = progress_open(&env);
	for (uint32_t i = 0; i < env.world; i++)
		free(names[i]);
	free(names);
	return progress;
}

struct collect attempt_collect(const struct train *train)
{
	struct buf recipe = { 0 };
	const struct job_params *params = &train->load->job.params;
	struct collect collect = { .dir = rundir_file(&train->rundir, RUNDIR_CHECKPOINTS),
				   .keep = params->checkpoint_keep,
				   .last_step = train->restore_dir ? train->restore.step
								   : train->saved_step };

	collect.likeness.seed = params->seed;
	collect.likeness.world = (uint32_t)hosts_slots(&train->hosts);
	settings_print(&train->load->resolved, &recipe);
	digest_bytes(collect.likeness.recipe_digest, recipe.data, recipe.length);
	buf_release(&recipe);
	return collect;
}

static void begun(void *arg)
{
	struct train *train = arg;
	char *log = rundir_file(&train->rundir, RUNDIR_LOG);
	struct error err;

	if (rundir_sync(&train->rundir, &err) < 0)
		log_warn("%s", err.text);
	if (train->flags->detach && !train->begun) {
		control_server_end_log(train->server);
		detach_begun(train->rundir.path, log);
	}
	train->begun = true;
	free(log);
}

/* Keeps results of fault injection from being taken for those of the real network and hosts. */
static void say_faults(const struct train *train)
{
	struct buf what = { 0 };

	fault_describe(&train->load->job.fault, &what);
	if (what.length)
		log_warn("fault injection is enabled: %s", buf_text(&what));
	buf_release(&what);
}

static void say_choices(const struct train *train)
{
	const struct train_plan *plan = &train->plan;

	if (plan->why)
		log_info("plan: %s", plan->why);
	if (train->begun) /* it continues with other hosts */
		return;
	if (plan->compression && plan->warns)
		log_warn("%s", plan->compression);
	else if (plan->compression)
		log_info("%s", plan->compression);
	say_faults(train);
	job_load_advise(train->load, hosts_slots(&train->hosts));
}

/* Remaining time limit: a resumed run has used some of it. */
static double seconds_left(const struct train *train)
{
	double limit = train->load->job.params.seconds;

	return limit > 0 ? fmax(limit - train->restore.elapsed_s, 1e-3) : limit;
}

static struct launch new_launch(struct attempt *attempt, struct train *train)
{
	return (struct launch){
		.hosts = &train->hosts,
		.files = &train->files,
		.rundir = &train->rundir,
		.recipe = buf_text(&attempt->recipe),
		.plan = buf_text(&attempt->plan),
		.threads = PART_AS(&train->load->job.transport, struct transport)->threads,
		.resumes = train->load->recorded,
		.fanout = train->flags->fanout,
		.supervise = { .programs = attempt->programs.command ? &attempt->programs : NULL,
			       .collect = &attempt->collect,
			       .restore_dir = train->restore_dir,
			       .restore = train->restore.step ? &train->restore : NULL,
			       .seconds = seconds_left(train),
			       .save_s = train->load->job.params.checkpoint_every.seconds,
			       .grace_s = train->flags->grace_s,
			       .begun = begun,
			       .begun_arg = train },
	};
}

int attempt_run(struct attempt *attempt, struct train *train)
{
	struct supervise *supervise = &attempt->launched.supervise;

	attempt->programs = (struct programs){ .command = train->load->command,
					       .rundir = &train->rundir,
					       .live = shows_live(train->flags),
					       .quiet = train->flags->common.quiet };
	settings_print(&train->load->resolved, &attempt->recipe);
	if (train->plan.rank_plan.world)
		rank_plan_print(&train->plan.rank_plan, &attempt->plan);
	attempt->launched = new_launch(attempt, train);
	if (train->elastic)
		elastic_launch(train->elastic, &attempt->launched);
	attempt->collect = attempt_collect(train);
	collect_remove_stale(&attempt->collect);
	if (!attempt->programs.command) {
		supervise->progress = open_progress(train, &attempt->err);
		if (!supervise->progress) {
			log_error("%s", attempt->err.text);
			return -1;
		}
	}
	supervise->server = train->server;
	say_choices(train);
	attempt->end = launch(&attempt->launched, &attempt->err);
	return 0;
}

struct progress_totals attempt_totals(const struct attempt *attempt)
{
	return attempt->launched.supervise.programs
		       ? programs_totals(&attempt->programs)
		       : progress_totals(attempt->launched.supervise.progress);
}

void attempt_release(struct attempt *attempt)
{
	progress_close(attempt->launched.supervise.progress);
	programs_release(&attempt->programs);
	buf_release(&attempt->launched.supervise.report);
	collect_release(&attempt->collect);
	buf_release(&attempt->recipe);
	buf_release(&attempt->plan);
	*attempt = (struct attempt){ 0 };
}
