/* Continues a recorded run from its checkpoint, and logs what has changed since. */
#include "cmd/train/train_setup.h"

#include <math.h>

#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_adapters.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/train/attempt/train_outputs.h"
#include "cmd/train/attempt/train_privacy.h"
#include "cmd/train/drive.h"
#include "cmd/train/dry_run.h"
#include "cmd/train/plan/train_layout.h"
#include "cmd/train/plan/train_plan.h"
#include "cmd/train/state/train.h"
#include "cmd/train/state/train_files.h"
#include "cmd/train/summary.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/config/words.h"
#include "lib/elastic/orphans.h"
#include "lib/hosts/allocation.h"
#include "lib/protocol/exit_status.h"
#include "lib/rundir/run_file.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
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
static int launch_or_roll_back(struct train *train)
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
	    train_files_resume(train, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	if (!job_has_outputs(&train->load->job))
		warn_moved_ranks(train);
	train_privacy_resume(train, false);
	if (!train->flags->dry_run)
		return launch_or_roll_back(train);
	train_plan_reuse(train);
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
	if (train_files_admit(train, NULL, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	train_plan_reuse(train);
	train_dry_run(train);
	return EXIT_DONE;
}

int train_resume(struct train *train, bool may_start_over)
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
	    train_plan_restore(train, &err) < 0 || train_files_resume(train, &err) < 0)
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
	return train->flags->dry_run ? show_plan(train) : launch_or_roll_back(train);
}
