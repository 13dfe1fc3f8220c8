/* dstrain resume: continues a run from its newest valid checkpoint. */
#include <math.h>

#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/commands.h"
#include "cmd/recipe/job_adapters.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/train/drive.h"
#include "cmd/train/dry_run.h"
#include "cmd/train/summary.h"
#include "cmd/train/terms.h"
#include "cmd/train/train.h"
#include "cmd/train/train_files.h"
#include "cmd/train/train_inputs.h"
#include "cmd/train/train_layout.h"
#include "cmd/train/train_memory.h"
#include "cmd/train/train_outputs.h"
#include "cmd/train/train_plan.h"
#include "cmd/train/train_privacy.h"
#include "cmd/train/train_probe.h"
#include "cmd/train/train_setup.h"
#include "cmd/unattended/follow.h"
#include "cmd/unattended/handover.h"
#include "cmd/unattended/recover.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/config/words.h"
#include "lib/elastic/orphans.h"
#include "lib/hosts/allocation.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/runs.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "runtime/data/core/data.h"
#include "runtime/job/job.h"
#include "runtime/job/job_parallel.h"
#include "runtime/optim/optim.h"

#define JUMP 0.1 /* relative change of the learning rate that is reported */

enum { KEYS_TOLD = 5 };

/* Number of steps in the recipe, given the checkpoint's training data. */
static uint64_t steps_wanted(const struct job *job, const struct manifest *manifest)
{
	const struct job_params *params = &job->params;

	if (params->steps)
		return params->steps;
	return params->epochs * shard_steps(manifest->samples, job_batch(job, manifest->samples),
					    job->loader_params.drop_last);
}

static double rate_at(const struct job *job, uint64_t steps, uint64_t step)
{
	const struct optim_env env = { .optimizer = &job->optimizer,
				       .schedule = &job->schedule,
				       .params = &job->optim_params,
				       .schedule_params = &job->schedule_params,
				       .steps = (size_t)steps };
	struct optim *optim = optim_new(&env);
	double rate = optim_lr(optim, (size_t)step);

	optim_free(optim);
	return rate;
}

/* Logs a jump of the learning rate: additional steps stretch the schedule, and it may rise
 * again. */
static void log_schedule(const struct job *before, const struct job *now,
			 const struct manifest *manifest)
{
	uint64_t ended = steps_wanted(before, manifest), ends = steps_wanted(now, manifest);
	double was, is;

	if (!now->optimizer.entry || ended == ends || manifest->step == 0)
		return;
	was = rate_at(before, ended, manifest->step - 1);
	is = rate_at(now, ends, manifest->step);
	if (fabs(is - was) > JUMP * fmax(is, was))
		log_info("train.schedule now ends at step %llu: the learning rate resumes at %.2g "
			 "(was %.2g)",
			 (unsigned long long)ends, is, was);
}

static void resume_add_value(const struct setting *setting, struct buf *out)
{
	if (!setting)
		buf_addf(out, "not set");
	else if (setting->kind == SETTING_SCALAR)
		buf_addf(out, "%s", setting->values[0][0] ? setting->values[0] : "\"\"");
	else if (setting->kind == SETTING_LIST && setting->count == 0)
		buf_addf(out, "[]");
	for (size_t i = 0; setting && setting->kind == SETTING_LIST && i < setting->count; i++)
		buf_addf(out, "%s%s%s", i ? ", " : "[", setting->values[i],
			 i + 1 == setting->count ? "]" : "");
}

/* An empty list may be written as [] or as "". */
static bool is_blank(const struct setting *setting)
{
	return setting && (setting->count == 0 || (setting->count == 1 && !setting->values[0][0]));
}

static bool same_value(const struct setting *one, const struct setting *two)
{
	if (is_blank(one) && is_blank(two))
		return true;
	return one && two && one->kind == two->kind &&
	       words_equal(one->values, one->count, two->values, two->count);
}

/* Logs the keys that differ between two complete recipes, except options that an entry brings or
 * takes along. */
static void log_keys(const struct settings *before, const struct settings *now)
{
	SCOPED_BUF struct buf text = { 0 };
	size_t changed = 0;

	for (size_t i = 0; i < now->count; i++) {
		const struct setting *is = &now->entries[i];
		const struct setting *was = settings_find(before, is->key);

		if (same_value(was, is) || is->kind == SETTING_SECTION ||
		    (!was && strcmp(is->value_location.file, "default") == 0) ||
		    ++changed > KEYS_TOLD)
			continue;
		buf_addf(&text, "%s%s is ", changed > 1 ? "; " : "", is->key);
		resume_add_value(is, &text);
		buf_addf(&text, ", was ");
		resume_add_value(was, &text);
	}
	if (changed > KEYS_TOLD)
		buf_addf(&text, "; and %zu more", changed - KEYS_TOLD);
	if (changed)
		log_info("recipe changed: %s", buf_text(&text));
}

/* True if the recipe differs from that of the run that wrote the checkpoint. */
static bool is_edited(const struct train *train)
{
	char digest[DIGEST_HEX];

	return train->restore_dir && digest_file(digest, train->load->path, IGNORE_ERROR) == 0 &&
	       strcmp(digest, train->restore.recipe_digest) != 0;
}

/* With `parallel.stages: auto`, the number of replicas is not known yet. */
static void log_replicas(const struct train *train)
{
	const struct job *job = &train->load->job;
	size_t replicas = job_stages(job) ? job_replicas(job, hosts_slots(&train->hosts)) : 0;

	if (replicas && replicas != train->restore.world)
		log_info("resuming with %zu %s%s instead of %u, so losses will differ; per-rank "
			 "state is reset, apart from the compression residuals of gradient sums",
			 replicas, job_divides_model(job) ? "replica" : "rank",
			 replicas == 1 ? "" : "s", train->restore.world);
}

/* Logs changes since the run that wrote the checkpoint. The recorded recipe is read as it is; keys
 * newer than it get the defaults of its version, as no one has changed them. */
static void log_changes(const struct train *train)
{
	const struct manifest *manifest = &train->restore;
	SCOPED(job_load_release) struct job_load before = { .trained = true, .recorded = true };
	SCOPED_FREE char *recipe = rundir_file(&train->rundir, RUNDIR_RECIPE);
	struct job_flags none = { 0 };

	if (is_edited(train))
		log_info("'%s' was edited since the checkpoint was written", recipe);
	if (job_load(&before, recipe, &none) == 0) {
		log_keys(&before.resolved, &train->load->resolved);
		log_schedule(&before.job, &train->load->job, manifest);
	}
	log_replicas(train);
}

/* True if early stopping ended the training, and would do so at once. */
static bool has_ended_early(const struct train *train)
{
	const struct job_params *params = &train->load->job.params;
	const struct best *best = &train->restore.best;

	return best->by == (uint32_t)params->best && best_ends(best, params->patience);
}

static void log_complete(const struct train *train)
{
	struct summary summary = {
		.end = SUPERVISE_DONE,
		.name = train->load->job.params.name,
		.rundir = train->rundir.path,
		.started = clock_wall(),
		.hosts = train->hosts.count,
		.world = hosts_slots(&train->hosts),
		.checkpoint_step = train->restore.step,
		.totals = { .step = train->restore.step,
			    .steps = steps_wanted(&train->load->job, &train->restore),
			    .steps_per_epoch = train->restore.steps_per_epoch,
			    .elapsed_s = train->restore.elapsed_s,
			    .last_loss = NAN },
	};
	bool is_stored;
	SCOPED_JSON struct json *result = summary_of_complete(&summary, &is_stored);

	/* The orchestrator was killed or stopped after the last checkpoint. With --set, the run may
	 * be complete only for this command. */
	if (!is_stored && !train->flags->job.set.count && !train->flags->job.adapts &&
	    !train->flags->dry_run)
		train_store_result(train, result);
	if (train->flags->common.json)
		output_json(result);
	if (has_ended_early(train)) {
		log_info("already complete: early stopping ended training at step %llu, after %llu "
			 "evaluations without a better %s; to continue: dstrain resume %s --set "
			 "train.patience=MORE",
			 (unsigned long long)summary.totals.step,
			 (unsigned long long)train->restore.best.since,
			 best_names[train->restore.best.by], shell_path(train->rundir.path).text);
		return;
	}
	log_info("already complete: %llu steps are done and the recipe requests %llu; to continue "
		 "training: dstrain resume %s --set train.%s=MORE",
		 (unsigned long long)summary.totals.step, (unsigned long long)summary.totals.steps,
		 shell_path(train->rundir.path).text,
		 train->load->job.params.steps ? "steps" : "epochs");
}

/* Files of a run directory that define its training. The recipe comes first. */
static const char *const records[] = { RUNDIR_RECIPE,	RUNDIR_HOSTS,  RUNDIR_LINKS,  RUNDIR_PLAN,
				       RUNDIR_ELASTIC,	RUNDIR_POOL,   RUNDIR_INPUTS, RUNDIR_CENSUS,
				       RUNDIR_TEMPLATE, RUNDIR_DIAGRAM };

struct before {
	bool there;
	struct buf text;
};

static int read_before(const struct train *train, struct before *before, struct error *err)
{
	for (size_t i = 0; i < ARRAY_SIZE(records); i++) {
		SCOPED_FREE char *path = rundir_file(&train->rundir, records[i]);

		before[i].there = file_exists(path);
		if (before[i].there && file_read(&before[i].text, path, SIZE_MAX / 2, err) < 0)
			return -1;
	}
	return 0;
}

/* True if the recorded recipe, which includes --hosts, is no longer `before`. */
static bool recipe_changed(const struct train *train, const struct buf *before)
{
	SCOPED_FREE char *path = rundir_file(&train->rundir, RUNDIR_RECIPE);
	SCOPED_BUF struct buf now = { 0 };

	return file_read(&now, path, SIZE_MAX / 2, IGNORE_ERROR) == 0 &&
	       strcmp(buf_text(&now), buf_text(before)) != 0;
}

/* A finished run also keeps its `result`, except with --detach, where only the new result shows the
 * failure, and after private rounds, which have spent privacy. */
static void roll_back(const struct train *train, const struct before *before,
		      const struct json *result)
{
	bool has_spent = train_counts_rounds(train) && train->totals.epsilon > 0;
	struct error err;

	if (recipe_changed(train, &before[0].text)) {
		log_warn("no new checkpoint was saved, so the run keeps its previous hosts and "
			 "settings; to change them, repeat --hosts or --set when you resume");
		if (summary_is_done(result) && !train->flags->detach && !has_spent)
			train_store_result(train, result);
	}
	for (size_t i = 0; i < ARRAY_SIZE(records); i++) {
		if (!before[i].there)
			run_file_remove(train->rundir.path, records[i]);
		else if (rundir_write(&train->rundir, records[i], before[i].text.data,
				      before[i].text.length, &err) < 0)
			log_warn("%s", err.text);
	}
}

/* Restores the recorded recipe unless training with the changed one reached a checkpoint. */
static int resume_train(struct train *train)
{
	struct before before[ARRAY_SIZE(records)] = { 0 };
	SCOPED_JSON struct json *result = run_file_json(train->rundir.path, RUNDIR_RESULT);
	uint64_t step = train->restore.step;
	int status = EXIT_FAILED;
	struct error err;

	train->command.amended = json_get_bool(result, "amended", false);
	if (read_before(train, before, &err) < 0 ||
	    (summary_is_done(result) && train_outputs_keep(train->rundir.path, &err) < 0)) {
		log_error("%s", err.text);
	} else {
		status = train_launch(train);
		if (status != EXIT_DONE && train->saved_step <= step)
			roll_back(train, before, result);
	}
	for (size_t i = 0; i < ARRAY_SIZE(records); i++)
		buf_release(&before[i].text);
	return status;
}

static int find_checkpoint(struct train *train, struct error *err)
{
	train_find_checkpoint(train, err);
	if (train->stores.missed.text[0] && !train->flags->job.hosts)
		return error_set(err, "resume when those hosts are back, or give up that "
				      "checkpoint by naming the hosts to use with --hosts");
	return train->restore_dir ? 0 : rundir_advise_restart(train->rundir.path, err);
}

/* Returns the first rank on the host of that name; SIZE_MAX if there is none. */
static size_t first_rank_on(const struct hosts *hosts, const char *name)
{
	size_t rank = 0;

	for (size_t i = 0; i < hosts->count; rank += hosts->entries[i++].slots)
		if (strcmp(hosts->entries[i].name, name) == 0)
			return rank;
	return SIZE_MAX;
}

/* A program finds the files that it wrote for a rank only on that rank's former host. */
static void warn_moved_ranks(const struct train *train)
{
	SCOPED(hosts_release) struct hosts before = { 0 };

	run_file_hosts(&before, train->rundir.path, RUNDIR_HOSTS, IGNORE_ERROR);
	for (size_t i = 0; i < before.count && hosts_remote(&before); i++) {
		const char *name = before.entries[i].name;
		size_t was = first_rank_on(&before, name), is = first_rank_on(&train->hosts, name);

		if (is == SIZE_MAX || is == was)
			continue;
		log_warn("the first rank on host '%s' is now %zu instead of %zu; ranks that moved "
			 "to another host may not find the files that they wrote earlier",
			 name, is, was);
		break;
	}
}

/* Commands have their own checkpoints, if any. */
static int launch_again(struct train *train)
{
	struct error err;

	if ((job_kind(&train->load->job)->synchronises && train_plan_restore(train, &err) < 0) ||
	    train_files(train, &err) < 0 || train_inputs_resume(train, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	if (!job_has_outputs(&train->load->job))
		warn_moved_ranks(train);
	train_privacy_resume(train, false);
	if (!train->flags->dry_run)
		return resume_train(train);
	train_probe_reuse(train);
	train_dry_run(train);
	return EXIT_DONE;
}

/* Returns the run's hosts file, or the hosts of the current batch job if the run had those of
 * another one. Caller frees. */
static char *resume_hosts(const struct train *train)
{
	const char *dir = train->rundir.path;
	bool pooled = train->flags->job.ranks && run_file_exists(dir, RUNDIR_POOL);
	const char *name = pooled ? RUNDIR_POOL : RUNDIR_HOSTS;
	struct error ignored; /* train_hosts reports it */
	char *allocated = NULL;
	SCOPED(hosts_release) struct hosts before = { 0 };

	if (!train->flags->job.hosts && run_file_hosts(&before, dir, name, &ignored) == 0)
		allocated = allocation_hosts(&before, false);
	return allocated ? allocated : path_join(dir, name);
}

/* An ensemble that a sweep has assembled from other runs has never had hosts. */
static int open_hosts(struct train *train, struct error *err)
{
	SCOPED_FREE char *hosts = resume_hosts(train);

	if (train->load->job.layers.ensemble && !run_file_exists(train->rundir.path, RUNDIR_HOSTS))
		return error_set(err,
				 "'%s' is an ensemble of finished runs, and cannot be resumed; "
				 "to add members, repeat the sweep with a larger --adanet",
				 train->rundir.path);
	return train_hosts(train, hosts, err);
}

/* A new layout is shown unless it needs measurements. */
static int show_plan(struct train *train)
{
	struct error err;

	if (!train->plan.restored && train->plan.source != NETWORK_PROBE && !train->elastic &&
	    train_layout_choose(train, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	if (train_memory_admit(train, NULL, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	train_probe_reuse(train);
	train_dry_run(train);
	return EXIT_DONE;
}

/* `may_start_over`: an unattended run has ended, perhaps before its first checkpoint. */
static int resume_start(struct train *train, bool may_start_over)
{
	struct error err;
	bool is_complete;

	if (job_load_check_adapters(train->load, train->rundir.path, &err) < 0 ||
	    train_privacy_keep(train, &err) < 0 || open_hosts(train, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	if (train->flags->job.hosts && train->load->job.params.emulate &&
	    !job_record_is_set(train->load, "transport"))
		log_warn("the run keeps its emulated network, so --hosts only sets the number of "
			 "ranks; to train on real hosts, add --set transport=tcp");
	if (!job_kind(&train->load->job)->has_checkpoints)
		return launch_again(train);
	if ((find_checkpoint(train, &err) < 0 && !may_start_over &&
	     !(train->elastic && orphans_may_wait(train->rundir.path))) ||
	    train_plan_restore(train, &err) < 0 || train_files(train, &err) < 0 ||
	    train_inputs_resume(train, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	is_complete = train->restore_dir &&
		      (train->restore.step >= steps_wanted(&train->load->job, &train->restore) ||
		       has_ended_early(train));
	if ((is_complete || !train_uses_stores(train)) && !train->flags->dry_run &&
	    stores_finish(&train->stores, BACKUP_REMOVE, INFINITY, NULL, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	if (is_complete) {
		log_complete(train);
		return EXIT_DONE;
	}
	if (train->restore_dir) {
		log_info("resuming from step %llu", (unsigned long long)train->restore.step);
		log_changes(train);
	}
	train_privacy_resume(train, is_edited(train));
	return train->flags->dry_run ? show_plan(train) : resume_train(train);
}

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
		status = resume_start(&train, follow->again);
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
		"script or a launched program starts again with its outputs restored. Options "
		"after -- are added to its command line, and a whole command line replaces it.\n"
		"Changed input files are an error unless you pass --allow-changes or select them "
		"with --set.",
	.examples = resume_examples,
	.manual = "dstrain-run",
	.run = resume,
};
