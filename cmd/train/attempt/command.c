/* Joins the starts of a command (model.command) into one run. */
#include "cmd/train/attempt/command.h"

#include <math.h>
#include <string.h>

#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/state/train.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/orchestrator/launch.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/metrics_scan.h"
#include "lib/rundir/programs.h"
#include "lib/rundir/run_file.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/job/share_rule.h"

#define RUNDIR_FASTER "hosts-faster.yaml"

static bool is_command(const struct train *train)
{
	return job_adopts(&train->load->job);
}

uint32_t command_restarts(const struct train *train)
{
	SCOPED_FREE char *path = rundir_file(&train->rundir, RUNDIR_STARTS);
	uint64_t count = file_number(path, "");
	bool continues = is_command(train) && (train->load->recorded || train->begun);

	return continues && count < UINT32_MAX ? (uint32_t)count : 0;
}

uint64_t command_steps_before(const struct train *train)
{
	return is_command(train) ? train->totals.step : 0;
}

static struct traffic traffic_of(const struct json *facts)
{
	return (struct traffic){ .payload = json_get_count(facts, "payload_sent", 0),
				 .header = json_get_count(facts, "header_sent", 0),
				 .control = json_get_count(facts, "control_sent", 0),
				 .payload_fp32 = json_get_count(facts, "payload_fp32", 0) };
}

static void add_steps(struct progress_totals *totals, const char *run_dir)
{
	struct metrics_scan scan = metrics_scan_open(run_dir);

	while (metrics_scan_next(&scan, "step")) {
		SCOPED_JSON struct json *row = metrics_scan_row(&scan);
		struct traffic traffic = traffic_of(row);

		if (!row)
			continue;
		totals->step = json_get_count(row, "step", totals->step);
		totals->last_loss = json_get_real(row, "loss", totals->last_loss);
		totals->elapsed_s = fmax(totals->elapsed_s, json_get_real(row, "elapsed_s", 0));
		traffic_add(&totals->traffic, &traffic);
	}
	metrics_scan_close(&scan);
}

/* A killed run has no result, but it has metrics. */
void command_read_totals(struct train *train)
{
	SCOPED_JSON struct json *result = NULL;

	if (!command_restarts(train))
		return;
	result = run_file_json(train->rundir.path, RUNDIR_RESULT);
	train->totals.elapsed_s = json_get_real(result, "elapsed_s", 0);
	train->totals.parameters = json_get_count(result, "parameters", 0);
	train->command.skipped = json_get_count(result, "skipped_samples", 0);
	add_steps(&train->totals, train->rundir.path);
	if (json_get(result, "bytes_sent")) /* includes the traffic after the last step */
		train->totals.traffic = traffic_of(result);
}

static char *share_rule(const struct train *train)
{
	const struct job *job = &train->load->job;
	SCOPED_FREE char *given = hosts_shares(&train->hosts);
	bool measures = job->params.share == SHARE_MEASURED;

	if (!job_takes_shares(job))
		return NULL;
	if (measures || given)
		return xasprintf("%s %g %s", measures ? "measured" : "given", job->params.max_share,
				 given ? given : "");
	if (job_adapts(job) && !job->plan.replay) /* a replay must round in the same way */
		return xasprintf("auto %g", job->params.max_share);
	return NULL;
}

/* Writes a hosts file, because a list of names would lose the settings of the other hosts. */
static void advise_without(const void *arg, size_t rank, double gain)
{
	const struct train *train = arg;
	const struct job *job = &train->load->job;
	SCOPED_FREE struct host *entries = xcalloc(train->hosts.count, sizeof(*entries));
	SCOPED_FREE char *path = rundir_file(&train->rundir, RUNDIR_FASTER);
	SCOPED_BUF struct buf text = { 0 }, command = { 0 };
	struct hosts others = { .entries = entries };
	const struct host *slow = NULL;

	for (size_t i = 0, end = 0; i < train->hosts.count; i++) {
		end += train->hosts.entries[i].slots;
		if (!slow && rank < end)
			slow = &train->hosts.entries[i];
		else
			entries[others.count++] = train->hosts.entries[i];
	}
	if (!slow || !others.count)
		return;
	hosts_print(&others, &text);
	if (rundir_write(&train->rundir, RUNDIR_FASTER, buf_text(&text), text.length,
			 IGNORE_ERROR) < 0)
		return;
	for (size_t i = 0; i < job->launch.command.count; i++)
		buf_addf(&command, " %s", shell_quote(job->launch.command.values[i]).text);
	log_info("training would be about %.1f times as fast without host '%s'; multiply the "
		 "script's "
		 "batch size by %.3g, and run `dstrain run --hosts %s%s --%s` with your other "
		 "settings",
		 gain, slow->name,
		 (double)hosts_slots(&train->hosts) / (double)hosts_slots(&others),
		 shell_path(path).text, job_adapts(job) ? " --auto" : "", buf_text(&command));
}

void command_adjust_launch(const struct train *train, struct launch *launch)
{
	if (!is_command(train))
		return;
	launch->resumes |= train->begun;
	launch->restarts = command_restarts(train);
	launch->supervise.script.restarts = train->elastic;
	launch->supervise.script.continues = job_continues(&train->load->job);
	launch->supervise.script.restores = train->command.restores;
	launch->supervise.script.shares = share_rule(train);
	launch->supervise.script.advise_without = advise_without;
	launch->supervise.script.arg = train;
	launch->supervise.steps_before = command_steps_before(train);
}

/* struct programs shows a command's progress, between the lines of its output. */
void command_adjust_progress(const struct train *train, struct progress_env *env)
{
	if (!is_command(train))
		return;
	env->of_command = env->quiet = true;
	env->live = false;
	env->elapsed_s = train->totals.elapsed_s;
}

void command_watch(const struct train *train, struct programs *programs, struct progress *progress)
{
	const struct train_flags *flags = train->flags;

	if (!is_command(train))
		return;
	programs->progress = progress;
	programs->metrics = train->metrics;
	programs->before.traffic = train->totals.traffic;
	programs->before.loss = train->totals.last_loss;
	programs->before.parameters = train->totals.parameters;
	programs->echo.prints = !flags->common.quiet && !flags->detach;
	programs->echo.json = flags->common.json;
	programs->live &= flags->common.json || !echo_is_piped();
}

void command_conclude(struct train *train, const struct supervise *supervise, bool stopped)
{
	uint64_t skipped = supervise->script.skipped;

	if (supervise->stepped > 0)
		train->command.restores = stopped && supervise->script.has_checkpoint;
	train->command.skipped += skipped;
	if (skipped)
		log_info("skipped %llu sample%s of lost ranks", (unsigned long long)skipped,
			 skipped == 1 ? "" : "s");
}

uint64_t command_saved_step(const struct train *train, uint64_t step)
{
	SCOPED_FREE char *path = xasprintf("%s/" RUNDIR_CHECKPOINTS "/step-%llu",
					   train->rundir.path, (unsigned long long)step);

	return command_restarts(train) && file_exists(path) ? step : 0;
}

void command_record_start(const struct train *train)
{
	SCOPED_FREE char *text = xasprintf("%u\n", (unsigned)command_restarts(train) + 1);
	struct error err;

	if (is_command(train) &&
	    rundir_write(&train->rundir, RUNDIR_STARTS, text, strlen(text), &err) < 0)
		log_warn("%s", err.text);
}

void command_log_restart(const struct train *train)
{
	unsigned count = command_restarts(train);
	size_t ranks = hosts_slots(&train->hosts);

	if (count)
		log_info("restarting the program with %zu rank%s (restart %u); to keep its "
			 "progress, it must load its own checkpoint",
			 ranks, ranks == 1 ? "" : "s", count);
}
