/* dstrain resume: continues a run from its newest valid checkpoint. */
#include <math.h>

#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/commands.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/elastic/terms.h"
#include "cmd/train/state/train.h"
#include "cmd/train/summary.h"
#include "cmd/train/train_setup.h"
#include "cmd/unattended/follow.h"
#include "cmd/unattended/handover.h"
#include "cmd/unattended/recover.h"
#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/elastic/orphans.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/runs.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

/* An elastic run stays one. A range of ranks may not suit other hosts, so --hosts ends that, unless
 * workers may be waiting for this orchestrator. */
static void take_terms(struct train_flags *flags, struct terms *terms, const char *dir)
{
	bool recorded = terms_read(terms, dir);
	bool applies = recorded && (flags->job.ranks || !flags->job.hosts || flags->from ||
				    (terms->orphans_s > 0 && orphans_may_wait(dir)));

	if (applies && !flags->job.ranks)
		log_info("resuming with --ranks %s, as before", terms->ranks);
	else if (!flags->job.ranks && run_file_exists(dir, RUNDIR_POOL))
		log_warn("the run was elastic, but will now fail if a host is lost; to keep it "
			 "elastic, add --ranks %s",
			 recorded ? terms->ranks : "MIN..MAX");
	if (!applies && !flags->job.ranks && orphans_may_wait(dir))
		log_warn("workers of the interrupted run may still be running with newer weights "
			 "than the checkpoint; to recover those weights, resume as an elastic run "
			 "with --ranks MIN..MAX");
	if (!applies)
		return;
	flags->job.ranks = flags->job.ranks ? flags->job.ranks : terms->ranks;
	flags->patience_s = flags->patience_s > 0 ? flags->patience_s : terms->patience_s;
	flags->orphans_s = flags->orphans_s > 0 ? flags->orphans_s : terms->orphans_s;
}

#define TO(field) offsetof(struct train_flags, field)

/* Numbers that were not given are those of an unattended run's `record`, or else the defaults. */
static void take_numbers(struct train_flags *flags, const struct json *record)
{
	const struct flag fanout = { FLAG_FANOUT(TO(fanout)) };
	struct train_flags usual = { 0 };

	opt_defaults((const struct opt[]){ fanout.opt, { 0 } }, &usual);
	if (flags->fanout == 0)
		flags->fanout = json_get_count(record, "fanout", usual.fanout);
	if (flags->grace_s == 0)
		flags->grace_s = fmax(json_get_real(record, "grace_s", 0), 0);
	if (flags->patience_s == 0)
		flags->patience_s = fmax(json_get_real(record, "patience_s", 0), 0);
	if (flags->alert_s == 0)
		flags->alert_s = json_get_real(record, "alert_after_s", 0);
	flags->fanout = (size_t)fmin(fmax((double)flags->fanout, fanout.opt.min), fanout.opt.max);
}

/* Takes the run directory from `follow`, and returns it if the run is handed over. */
static int resume_once(struct follow *follow, const struct train_flags *flags)
{
	SCOPED_FREE char *recipe = rundir_file(&follow->rundir, RUNDIR_RECIPE);
	SCOPED(job_load_release) struct job_load load = { .trained = true, .recorded = true };
	SCOPED_JSON struct json *record = run_file_json(follow->rundir.path, RUNDIR_UNATTENDED);
	struct train_flags own = *flags;
	struct train train = { .flags = &own,
			       .load = &load,
			       .rundir = follow->rundir,
			       .server = TAKE(follow->server) };
	SCOPED(terms_release) struct terms terms = { 0 };
	int status = EXIT_USAGE;

	follow->rundir = (struct rundir){ 0 };
	own.notify = ending_command(flags->notify, record, "notify");
	own.alert = ending_command(flags->alert, record, "alert");
	take_numbers(&own, record);
	handover_enable(&train, &own, train.rundir.path);
	take_terms(&own, &terms, train.rundir.path);
	if (job_load_resumed(&load, recipe, &own.common, &own.job) == 0)
		status = train_resume(&train, follow->again);
	job_load_report(&load);
	status = follow_train(follow, &train, status);
	train_release(&train);
	return status;
}

/* The run directory has recorded the flags that change the job. */
int resume_again(struct follow *follow, const struct train_flags *flags, int status)
{
	struct train_flags plain = *flags;

	plain.job = (struct job_flags){ 0 };
	plain.common.operand_count = 1;
	plain.allow_changes = false;
	while (follow->again)
		status = resume_once(follow, &plain);
	follow_release(follow);
	return status;
}

static int open_run(struct rundir *out, const struct train_flags *flags, struct error *err)
{
	SCOPED_FREE char *found = NULL, *dir = NULL;

	if (flags->from ? flags->dry_run : flags->run_dir != NULL)
		return error_set(err, flags->from ? "--from cannot be combined with --dry-run"
						  : "--run-dir requires --from");
	if (flags->from)
		return recover_run(out, flags, flags->common.operands[0], err);
	found = run_path(flags->common.operands[0], err);
	dir = found && strcmp(found, flags->common.operands[0]) != 0 ? output_path(found, false)
								     : TAKE(found);
	return dir ? rundir_open(out, dir, err) : -1;
}

/* Returns true for a finished unattended command. `resume` collects such a run, and must not train
 * because another command has collected it first. */
static bool report_collected(const char *dir, const struct flags *common)
{
	SCOPED_JSON struct json *result = run_file_json(dir, RUNDIR_RESULT);

	if (!summary_is_done(result) || !json_get_text(result, "command") ||
	    !run_file_exists(dir, RUNDIR_UNATTENDED))
		return false;
	json_add_text(result, "run_dir", dir);
	if (common->json)
		output_json(result);
	log_info("already complete; to run the program again: dstrain resume %s --allow-changes",
		 shell_path(dir).text);
	return true;
}

static int resume(const struct flags *common)
{
	const struct train_flags *flags = FLAGS_AS(common, struct train_flags);
	const struct job_flags *job = &flags->job;
	bool changes = job->set.count || job->env.count || job->adapts || job->ranks ||
		       flags->allow_changes || common->operand_count > 1 ||
		       (job->hosts && !flags->from);
	struct follow follow = { .mode = changes ? FOLLOW_CHANGED : FOLLOW_RESUMED };
	struct error err;
	int status;

	if (train_detach(flags, &status))
		return status;
	stop_install(flags->detach);
	if (open_run(&follow.rundir, flags, &err) < 0)
		return resume_again(&follow, flags, output_failure(EXIT_USAGE, &err));
	if (!flags->dry_run && rundir_is_unattended(follow.rundir.path)) {
		status = follow_run(&follow, flags, NULL);
		if (!follow.again)
			return resume_again(&follow, flags, status);
	}
	if (!changes && !follow.again && report_collected(follow.rundir.path, common))
		return resume_again(&follow, flags, EXIT_DONE);
	return resume_again(&follow, flags, resume_once(&follow, flags));
}

static const struct flag resume_flag_table[] = {
	{ FLAG_HOSTS(TO(job.hosts)) },
	{ FLAG_RANKS(TO(job.ranks)) },
	{ FLAG_PATIENCE(TO(patience_s)) },
	{ FLAG_ORPHANS(TO(orphans_s)) },
	{ FLAG_SET(TO(job.set)) },
	{ FLAG_SYNC(TO(job.set)) },
	{ FLAG_COMPRESS(TO(job.set)) },
	{ FLAG_ENV(TO(job.env)) },
	{ FLAG_AUTO(TO(job.adapts)) },
	{ FLAG_ALLOW_CHANGES(TO(allow_changes)) },
	{ { "fanout", OPT_COUNT, TO(fanout), "",
	    "number of hosts to connect to in parallel (default: 32, or as before if unattended)",
	    .min = 1, .max = 1024 },
	  .metavar = "COUNT" },
	{ FLAG_DRY_RUN(TO(dry_run)) },
	{ FLAG_GRACE(TO(grace_s)) },
	{ FLAG_DETACH(TO(detach)) },
	{ FLAG_UNATTENDED(TO(unattended)) },
	{ { "from", OPT_TEXT, TO(from), "",
	    "recover the unattended run of that name from this host" },
	  .metavar = "HOST" },
	{ FLAG_RUN_DIR(TO(run_dir)) },
	{ FLAG_NOTIFY(TO(notify)) },
	{ FLAG_ALERT(TO(alert)) },
	{ FLAG_ALERT_AFTER(TO(alert_s)) },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item resume_examples[] = {
	{ "resume runs/iris", "Continue a stopped run" },
	{ "resume runs/iris --set train.epochs=40 -H node3:4",
	  "Train for longer, on different hosts" },
	{ "resume --from node1 iris", "Recover an unattended run on another machine" },
	{ "resume runs/train -- --resume last.pt", "Tell a script to load its checkpoint" },
	{ 0 },
};

const struct command resume_command = {
	.name = "resume",
	.operands = "RUN",
	.least = 1,
	.most = 1,
	.command_usage = "RUN [FLAGS] -- ARGUMENT...",
	.operand_kind = OPERAND_DIRECTORY,
	.flags = resume_flag_table,
	.flags_size = sizeof(struct train_flags),
	.summary = "Continue a run from its latest valid checkpoint",
	.details =
		"RUN is a run directory or a run name from `dstrain ps`. The run keeps its hosts "
		"and recipe unless flags override them. With the same number of ranks, the losses "
		"of most synchronous strategies are identical to those of an uninterrupted run. A "
		"script, also with --launch, starts again with its outputs restored. Options "
		"after -- are added to its command line, and a whole command line replaces it.\n"
		"Changed input files are an error unless you pass --allow-changes or select them "
		"with --set.",
	.examples = resume_examples,
	.manual = "dstrain-run",
	.run = resume,
};
