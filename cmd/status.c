/* dstrain status: shows the progress of a run and the state of its ranks. */
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "cmd/cli/output.h"
#include "cmd/cli/scores.h"
#include "cmd/commands.h"
#include "cmd/report/series.h"
#include "cmd/train/elastic/changes.h"
#include "cmd/train/summary.h"
#include "cmd/unattended/recover.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/base/units.h"
#include "lib/base/utf8.h"
#include "lib/rundir/inputs.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/progress.h"
#include "lib/rundir/runs.h"
#include "lib/rundir/safe_copy.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum { DIAGRAM_BYTES = 64 << 10 };

static void add_seconds(struct table *table, const struct json *facts, const char *key,
			const char *label)
{
	double seconds = json_get_real(facts, key, NAN);

	if (!isnan(seconds))
		table_add_pair(table, label, "%s", units_show_seconds(seconds).text);
}

static void add_text(struct table *table, const struct json *facts, const char *key,
		     const char *label)
{
	if (json_get_text(facts, key))
		table_add_pair(table, label, "%s", json_get_text(facts, key));
}

/* Shows the recent speed of an active run, and the mean speed of a run that has ended. */
static void add_speed(struct table *table, const struct json *facts, bool live)
{
	double mean = json_get_real(facts, "samples_per_s", 0);
	double speed = live ? json_get_real(facts, "recent_samples_per_s", mean) : mean;
	double tokens = json_get_real(facts, "tokens_per_s", 0);
	unsigned long long start = json_get_count(facts, "start_step", 0);
	struct units_text text = progress_speed(speed, tokens > 0 ? tokens * speed / mean : 0);

	if (!live && start)
		table_add_pair(table, "speed", "%s since step %llu", text.text, start);
	else
		table_add_pair(table, "speed", "%s", text.text);
	add_text(table, facts, "slow", "warning");
}

static void add_training(struct table *table, const struct json *facts, bool live)
{
	double loss = json_get_real(facts, "loss", NAN);
	const struct json *model = json_get(facts, "model");

	if (json_get(facts, "command")) {
		table_add_pair(table, "program", "%s", json_get_text(facts, "command"));
		add_seconds(table, facts, "elapsed_s", "elapsed");
		add_text(table, facts, "software", "software");
		summary_add_steps(table, facts);
		add_text(table, facts, "slow", "warning");
		return;
	}
	if (!json_get_count(facts, "steps", 0))
		return;
	table_add_pair(table, "step", "%llu of %llu", json_get_count(facts, "step", 0),
		       json_get_count(facts, "steps", 0));
	table_add_pair(table, "epoch", "%llu of %llu", json_get_count(facts, "epoch", 0),
		       json_get_count(facts, "epochs", 0));
	if (!isnan(loss))
		table_add_pair(table, "loss", "%s", units_show_loss(loss).text);
	if (model) {
		table_add_pair(table, "evaluation", "%s, at step %llu",
			       json_get_text(model, "checkpoint"),
			       json_get_count(model, "step", 0));
		scores_add_rows(table, model, json_get(facts, "initial"), "test loss");
	}
	add_speed(table, facts, live);
	add_seconds(table, facts, "elapsed_s", "training time");
	if (json_get_count(facts, "checkpoint_step", 0))
		table_add_pair(table, "last checkpoint", "step %llu",
			       json_get_count(facts, "checkpoint_step", 0));
}

static void print_run(const struct run *run)
{
	struct table table = { .align = "ll" };
	const struct json *saving = json_get(run->facts, "saving");
	SCOPED_FREE char *copy = safe_copy_show(run->facts);

	table_add_pair(&table, "run", "%s", run->dir);
	table_add_pair(&table, "state", "%s", run_state(run));
	if (run->live && json_get_bool(run->facts, "resizing", false))
		table_add_pair(&table, "resize", "pending");
	add_text(&table, run->facts, "stale", "out of date");
	add_seconds(&table, run->facts, "stale_s", "since last status");
	if (run_remote_host(run))
		table_add_pair(&table, "host", "%s (run `dstrain status` there for details)",
			       run_remote_host(run));
	add_text(&table, run->facts, "coordinator", "coordinator");
	add_seconds(&table, run->facts, "collected_s", "since last copy");
	add_text(&table, run->facts, "error", "error");
	table_add_pair(&table, "started", "%s",
		       moment_show(json_get_real(run->facts, "started", 0)).text);
	add_training(&table, run->facts, run->live);
	if (summary_is_done(run->facts))
		summary_add_files(&table, run->facts);
	if (json_get_count(saving, "total", 0))
		table_add_pair(&table, "copying home", "%s of %s",
			       units_show_bytes(json_get_real(saving, "bytes", 0)).text,
			       units_show_bytes(json_get_real(saving, "total", 0)).text);
	if (copy)
		table_add_pair(&table, "safe copy", "%s", copy);
	add_text(&table, json_get(run->facts, "backup"), "warning", "warning");
	add_text(&table, run->facts, "advice", "note");
	if (run->live && !run_is(run, "waiting") && !json_get(run->facts, "stale"))
		add_seconds(&table, run->facts, "left_s", "time left");
	output_table(&table);
}

static void print_diagram(const struct run *run)
{
	SCOPED_FREE char *path = path_join(run->dir, RUNDIR_DIAGRAM);
	SCOPED_BUF struct buf text = { 0 };
	char *rest;

	if (file_read(&text, path, DIAGRAM_BYTES, IGNORE_ERROR) < 0 || text.length == 0)
		return;
	printf("\n");
	for (char *line = strtok_r(text.data, "\n", &rest); line;
	     line = strtok_r(NULL, "\n", &rest)) {
		utf8_mask_controls(line);
		puts(line);
	}
}

static void log_remedy(const struct run *run)
{
	bool killed = run_is(run, "killed");
	SCOPED_FREE char *remedy = NULL;

	if (!killed && !run_is(run, "lost"))
		return;
	remedy = run_remedy(run);
	log_info("%s; %s", killed ? "the run's orchestrator was killed" : "the run lost a worker",
		 remedy);
}

static void print_ranks(const struct json *ranks)
{
	struct table table = { .align = "rllrr" };

	if (!json_size(ranks))
		return;
	table_head(&table,
		   (const char *const[]){ "rank", "host", "state", "last seen", "memory", NULL });
	for (size_t i = 0; i < json_size(ranks); i++) {
		const struct json *rank = json_at(ranks, i);
		uint64_t resident = json_get_count(rank, "resident_bytes", 0);

		table_add(&table, "%llu", json_get_count(rank, "rank", 0));
		table_add(&table, "%s", json_get_text(rank, "host"));
		table_add(&table, "%s", json_get_text(rank, "state"));
		table_add(&table, "%s ago",
			  units_show_seconds(json_get_real(rank, "heard_s", 0)).text);
		table_add(&table, "%s", resident ? units_show_bytes((double)resident).text : "-");
	}
	printf("\n");
	output_table(&table);
}

static void print_lost(const struct json *lost)
{
	for (size_t i = 0; i < json_size(lost); i++) {
		const struct json *host = json_at(lost, i);
		const char *error = json_get_text(host, "error");

		if (error && json_has_text(host, "why", error))
			error = NULL;
		printf("%s'%s' has been excluded for %s: %s%s%s\n", i ? "" : "\n",
		       json_get_text(host, "host"),
		       units_show_seconds(json_get_real(host, "for_s", 0)).text,
		       json_get_text(host, "why"), error ? "; last retry: " : "",
		       error ? error : "");
	}
}

/* The measured step times are in the metrics, which are read only if there are decisions. */
static void print_decisions(const struct run *run)
{
	SCOPED(metrics_reader_release) struct metrics_reader metrics = { .dir = run->dir };

	if (decision_log_read(&metrics.decisions, run->dir))
		metrics_reader_update(&metrics);
	decision_log_print(&metrics.decisions);
}

/* Also sets the key that the result has, for a run that has no result yet. */
static void warn_overlap(struct run *run)
{
	SCOPED(input_history_release) struct input_history history = { 0 };
	struct error why;

	if (input_history_read(&history, run->dir, UINT64_MAX, &why) < 0) {
		log_warn("%s", why.text);
	} else if (history.count &&
		   input_history_overlaps(&history, input_history_last(&history), &why)) {
		log_warn("%s", why.text);
		json_add_bool(run->facts, "test_may_overlap_train", true);
	}
}

static int status(const struct flags *flags)
{
	SCOPED(run_release) struct run run = { 0 };
	struct error err;

	if (recover_find(&run, flags->operands[0], &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	warn_overlap(&run);
	safe_copy_add(run.facts, run.dir);
	if (flags->json) {
		output_json(run.facts);
	} else {
		print_run(&run);
		if (!changes_dropped(run.facts)) /* its groups would include them */
			print_diagram(&run);
		print_ranks(json_get(run.facts, "ranks"));
		changes_print(run.facts);
		print_decisions(&run);
		print_lost(json_get(run.facts, "lost"));
		log_remedy(&run);
	}
	return EXIT_DONE;
}

static const struct help_item status_examples[] = {
	{ "status runs/iris", "Show the progress of a run" },
	{ 0 },
};

const struct command status_command = {
	.name = "status",
	.operands = "RUN",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_DIRECTORY,
	.flags = (const struct flag[]){ { FLAG_JSON }, { { 0 } } },
	.summary = "Show the progress of a run and the state of its ranks",
	.details = "RUN is a run directory or a run name from `dstrain ps`. For a finished run, "
		   "shows the result.",
	.examples = status_examples,
	.manual = "dstrain-control",
	.run = status,
};
