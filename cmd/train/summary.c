/* Summary of a run that ended, as a table and as JSON. */
#include "cmd/train/summary.h"

#include <math.h>
#include <stdio.h>
#include <unistd.h>

#include "cmd/cli/next_commands.h"
#include "cmd/cli/output.h"
#include "cmd/cli/plan_label.h"
#include "cmd/cli/scores.h"
#include "cmd/train/elastic/changes.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/table.h"
#include "lib/base/units.h"
#include "lib/orchestrator/status.h"
#include "lib/plan/plan.h"
#include "lib/protocol/eval_metrics.h"
#include "lib/rundir/echo.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/progress.h"
#include "lib/rundir/result.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/safe_copy.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

enum { MOST_ROWS = 100 };

static struct progress_eval read_eval(const struct json *eval, const char *loss_key)
{
	return (struct progress_eval){ .epoch = json_get_count(eval, "epoch", 0),
				       .step = json_get_count(eval, "step", 0),
				       .train_loss = json_get_real(eval, "train_loss", NAN),
				       .loss = json_get_real(eval, loss_key, NAN),
				       .accuracy = json_get_real(eval, "accuracy", NAN),
				       .r2 = json_get_real(eval, "r2", NAN),
				       .worst_accuracy = json_get_real(eval, "worst_accuracy", NAN),
				       .elapsed_s = json_get_real(eval, "elapsed_s", 0) };
}

/* Prints evenly spaced evaluations and the last one. */
static void print_evals(const struct json *result)
{
	const struct json *evals = json_get(result, "evaluations");
	const struct json *initial = json_get(result, "initial");
	const struct progress_totals totals = { .steps = json_get_count(result, "step", 0),
						.validation = eval_is_validation(result),
						.perplexity = json_get(json_get(result, "model"),
								       "perplexity") };
	size_t count = json_size(evals), every = (count + MOST_ROWS - 1) / MOST_ROWS;
	struct progress_eval eval = read_eval(initial, "loss"), heading = eval;
	SCOPED_BUF struct buf out = { 0 };

	if (!evals)
		return;
	for (size_t i = 0; i < count && isnan(heading.worst_accuracy); i++)
		heading = read_eval(json_at(evals, i), "test_loss");
	if (initial)
		progress_add_row(&out, &totals, &eval, &heading);
	for (size_t i = (count - 1) % every; i < count; i += every) {
		eval = read_eval(json_at(evals, i), "test_loss");
		progress_add_row(&out, &totals, &eval, out.length ? NULL : &heading);
	}
	fputs(buf_text(&out), stdout);
	if (every > 1)
		printf("showing %zu of %llu evaluations; see %s/" RUNDIR_METRICS " for all\n",
		       (count + every - 1) / every,
		       json_get_count(result, "evaluation_count", count),
		       json_get_text(result, "run_dir"));
	printf("\n");
}

/* Prints the model's scores on each host's own test data. */
static void print_per_host(const struct json *result)
{
	const struct json *hosts = json_get(json_get(result, "model"), "per_host");
	bool classifies = json_get(json_at(hosts, 0), "accuracy");
	struct table table = { .align = classifies ? "lrrrr" : "lrrr" };

	if (!hosts)
		return;
	table_head(&table, (const char *const[]){ "host", "train samples",
						  eval_is_validation(result) ? "validation samples"
									     : "test samples",
						  "loss", classifies ? "accuracy" : NULL, NULL });
	for (size_t i = 0; i < json_size(hosts); i++) {
		const struct json *host = json_at(hosts, i);
		double loss = json_get_real(host, "loss", NAN);

		table_add(&table, "%s", json_get_text(host, "host"));
		if (json_get(host, "train_samples"))
			table_add(&table, "%llu", json_get_count(host, "train_samples", 0));
		else
			table_add(&table, "-");
		table_add(&table, "%llu", json_get_count(host, "samples", 0));
		table_add(&table, "%s", json_get(host, "loss") ? units_show_loss(loss).text : "-");
		if (classifies)
			output_add_real(&table, 100 * json_get_real(host, "accuracy", NAN), 2,
					" %");
	}
	output_table(&table);
	printf("\n");
}

/* Prints the last decision of `--auto`. */
static void print_decision(struct table *table, const struct json *result)
{
	const struct json *decisions = json_get(result, "decisions");
	const struct json *last = json_at(decisions, json_size(decisions) - 1);
	const char *summary = json_get_text(last, "summary"), *flags = json_get_text(last, "flags");

	if (!summary || !flags)
		return;
	table_add_pair(table, "auto", "from step %llu: %s", json_get_count(last, "step", 0),
		       summary);
	if (flags[0])
		table_add_pair(table, "same as", "%s", flags);
}

static void print_plan(struct table *table, const struct json *result)
{
	const struct json *plan = json_get(result, "plan");
	double measured = json_get_real(plan, "mean_s", json_get_real(plan, "measured_s", NAN));
	double predicted = json_get_real(plan, "predicted_s", NAN);
	SCOPED_FREE char *label = plan_label(json_get_text_or(plan, "name", "unknown"));

	if (!plan)
		return;
	table_add_pair(table, "plan", "%s", label);
	table_add(table, json_get(result, "command") ? "communication" : "step");
	if (isnan(predicted) && isnan(measured))
		table_add(table, "not predicted");
	else if (isnan(predicted))
		table_add(table, "%.3g s measured, not predicted", measured);
	else if (isnan(measured))
		table_add(table, "%.3g s predicted", predicted);
	else
		table_add(table, "%.3g s predicted, %.3g s measured", predicted, measured);
}

static struct units_text show_bytes(const struct json *result, const char *key)
{
	return units_show_bytes((double)json_get_count(result, key, 0));
}

static void print_traffic(struct table *table, const struct json *result)
{
	double ratio = json_get_real(result, "compression_ratio", NAN);
	double bits = json_get_real(result, "bits_per_coordinate", 8 * sizeof(float));
	unsigned long long start = json_get_count(result, "start_step", 0);
	char since[40] = "";

	if (!json_get_count(result, "bytes_sent", 0))
		return;
	if (start)
		snprintf(since, sizeof(since), " since step %llu", start);
	table_add_pair(table, "sent", "%s%s: payload %s, headers %s, control %s",
		       show_bytes(result, "bytes_sent").text, since,
		       show_bytes(result, "payload_sent").text,
		       show_bytes(result, "header_sent").text,
		       show_bytes(result, "control_sent").text);
	if (isnan(ratio) || bits == 8 * sizeof(float)) /* nothing was compressed */
		return;
	table_add_pair(table, "compression", "ratio %.2f overall, %.2f bits per compressed value",
		       ratio, bits);
}

static void print_estimates(struct table *table, const struct json *result)
{
	double factor = json_get_real(result, "step_factor", 0);
	double epsilon = json_get_real(result, "epsilon_spent", 0);

	if (factor > 0)
		table_add_pair(table, "step factor",
			       "%.2f times the steps of bsp for the same loss (estimated)", factor);
	if (epsilon > 0)
		table_add_pair(table, "privacy",
			       "epsilon %.3g spent, for the delta set in the recipe", epsilon);
}

static void print_left_out(struct table *table, const struct json *result, const char *key,
			   const char *reason)
{
	SCOPED_FREE char *rows = left_out_describe(json_get(result, key));

	if (rows)
		table_add_pair(table, key, "%s (%s)", rows, reason);
}

void summary_add_steps(struct table *table, const struct json *facts)
{
	unsigned long long step = json_get_count(facts, "step", 0),
			   steps = json_get_count(facts, "steps", 0);
	double loss = json_get_real(facts, "loss", NAN);
	const char *device = json_get_text(facts, "device");

	if (json_get_count(facts, "parameters", 0))
		table_add_pair(table, "model", "%llu parameters%s%s",
			       json_get_count(facts, "parameters", 0), device ? ", on " : "",
			       device ? device : "");
	if (step && steps > step)
		table_add_pair(table, "steps", "%llu of %llu", step, steps);
	else if (step)
		table_add_pair(table, "steps", "%llu", step);
	if (!isnan(loss))
		table_add_pair(table, "last loss", "%s", units_show_loss(loss).text);
	if (json_get_real(facts, "step_s", 0) > 0)
		table_add_pair(table, "step time",
			       "%.3g s, including %.3g s of waiting for communication",
			       json_get_real(facts, "step_s", 0),
			       json_get_real(facts, "exposed_comm_s", 0));
	print_traffic(table, facts);
}

void summary_add_files(struct table *table, const struct json *result)
{
	const struct json *outputs = json_get(result, "outputs"),
			  *models = json_get(outputs, "models");
	const char *dir = json_get_text(result, "run_dir");
	uint64_t best = best_get_json(result).step;
	unsigned long long step = best ? best : json_get_count(result, "checkpoint_step", 0);

	if (step && json_get_count(result, "parameters", 0))
		table_add_pair(table, "model file",
			       "%s/" RUNDIR_CHECKPOINTS "/step-%llu/model.safetensors", dir, step);
	for (size_t i = 0; i < json_size(models); i++)
		table_add_pair(table, i ? "" : "saved model", "%s/" RUNDIR_OUTPUTS "/%s", dir,
			       json_text(json_at(models, i)));
	if (json_get_count(outputs, "files", 0) > json_size(models))
		table_add_pair(table, "saved files", "%llu in %s/" RUNDIR_OUTPUTS,
			       json_get_count(outputs, "files", 0), dir);
}

static void print_command(const struct json *result)
{
	unsigned long long world = json_get_count(result, "world", 0),
			   hosts = json_get_count(result, "hosts", 0),
			   skipped = json_get_count(result, "skipped_samples", 0);
	struct table table = { .align = "ll" };

	table_add_pair(&table, "ran", "%llu process%s on %llu host%s for %s", world,
		       world == 1 ? "" : "es", hosts, hosts == 1 ? "" : "s",
		       units_show_seconds(json_get_real(result, "elapsed_s", 0)).text);
	if (changes_dropped(result))
		table_add_pair(&table, "ended with", "%llu of them",
			       world - changes_dropped(result));
	summary_add_steps(&table, result);
	if (skipped)
		table_add_pair(&table, "skipped", "%llu sample%s of lost ranks", skipped,
			       skipped == 1 ? "" : "s");
	print_plan(&table, result);
	print_decision(&table, result);
	print_estimates(&table, result);
	summary_add_files(&table, result);
	table_add_pair(&table, "logs", "%s/" RUNDIR_LOGS, json_get_text(result, "run_dir"));
	output_table(&table);
}

/* Steps and time cover the whole run; the speed covers the steps since it was resumed. */
static void print_trained(struct table *table, const struct json *result)
{
	unsigned long long step = json_get_count(result, "step", 0),
			   start = json_get_count(result, "start_step", 0);
	struct units_text speed = progress_speed(json_get_real(result, "samples_per_s", 0),
						 json_get_real(result, "tokens_per_s", 0));

	table_add_pair(table, "trained", "%llu step%s in %s%s%s", step, step == 1 ? "" : "s",
		       units_show_seconds(json_get_real(result, "elapsed_s", 0)).text,
		       start ? " in total" : ", ", start ? "" : speed.text);
	if (start)
		table_add_pair(table, "resumed", "from step %llu: %llu step%s in %s, %s", start,
			       step > start ? step - start : 0, step == start + 1 ? "" : "s",
			       units_show_seconds(json_get_real(result, "since_start_s", 0)).text,
			       speed.text);
}

/* Prints the scores of the model that eval, predict and export use. */
static void print_model(struct table *table, const struct json *result)
{
	struct best best = best_get_json(result);
	const char *by = best.by == BEST_R2 ? "R2" : best_names[best.by];

	if (json_get_bool(result, "early_stop", false))
		table_add_pair(table, "early stopping",
			       "%llu evaluations without improvement in %s (train.patience)",
			       (unsigned long long)best.since, by);
	if (best.step)
		table_add_pair(
			table, "best",
			"step %llu, selected by validation %s; scores below are for this model",
			(unsigned long long)best.step, by);
	scores_add_rows(table, json_get(result, "model"), json_get(result, "initial"), "test loss");
}

static void print_training(const struct json *result)
{
	unsigned long long world = json_get_count(result, "world", 0),
			   emulated = json_get_count(result, "emulated_hosts", 0),
			   hosts = emulated ? emulated : json_get_count(result, "hosts", 0);
	struct table table = { .align = "ll" };

	print_per_host(result);
	if (json_get_count(result, "parameters", 0) == 0) { /* a process group */
		table_add_pair(&table, "trained", "by the script's own loop, in %s, on %llu rank%s",
			       units_show_seconds(json_get_real(result, "elapsed_s", 0)).text,
			       world, world == 1 ? "" : "s");
		summary_add_files(&table, result);
		output_table(&table);
		return;
	}
	table_add_pair(&table, "model", "%llu parameters, %llu rank%s on %llu %shost%s",
		       json_get_count(result, "parameters", 0), world, world == 1 ? "" : "s", hosts,
		       emulated ? "emulated " : "", hosts == 1 ? "" : "s");
	print_left_out(&table, result, "unmatched", "ID not on all hosts");
	print_left_out(&table, result, "dropped", "missing value or label");
	print_trained(&table, result);
	print_plan(&table, result);
	print_decision(&table, result);
	print_traffic(&table, result);
	print_estimates(&table, result);
	print_model(&table, result);
	summary_add_files(&table, result);
	output_table(&table);
}

void summary_print(const struct json *result, bool epochs)
{
	const char *dir = json_get_text(result, "run_dir");

	if (epochs)
		print_evals(result);
	else if (json_get(result, "evaluations"))
		printf("\n");
	if (json_get(result, "command"))
		print_command(result);
	else
		print_training(result);
	changes_print(result);
	if (!result_in_sweep(dir)) /* the sweep suggests commands for its best run */
		next_commands_print(result, dir);
}

/* Median of the means over whole periods of the plan, as its phases differ; NAN if there is
 * none. */
static double measured_step(const struct progress_totals *totals, size_t period)
{
	size_t count = totals->step_count / period;
	SCOPED_FREE double *means = xcalloc(count, sizeof(*means));

	for (size_t i = 0; i < count * period; i++)
		means[i / period] += totals->step_s[i] / (double)period;
	return numbers_median(means, count);
}

/* The period of a strategy without a prediction is unknown, so all its steps are averaged. */
static struct json *plan_result(const struct summary *summary, const struct progress_totals *totals)
{
	const struct plan *plan = summary->plan;
	const char *other = summary->strategy;
	size_t period =
		other && totals->step_count ? totals->step_count : (size_t)plan->schedule.phases;
	struct json *json = json_object_new();

	json_add_text(json, "name", other ? other : plan->name);
	json_add_real(json, "predicted_s", other ? NAN : plan->step_s);
	/* The plan of a command predicts only its communication. */
	json_add_real(json, "measured_s",
		      totals->command ? totals->times.comm_s / (double)totals->step_count
				      : measured_step(totals, period));
	if (!totals->command &&
	    totals->step_count) /* unlike a median, it includes rare long waits */
		json_add_real(json, "mean_s", measured_step(totals, totals->step_count));
	return json;
}

static const char *const end_names[] = { [SUPERVISE_DONE] = "done",
					 [SUPERVISE_STOPPED] = "stopped",
					 [SUPERVISE_ABORTED] = "aborted",
					 [SUPERVISE_FAILED] = "failed",
					 [SUPERVISE_LOST] = "lost" };

static struct json *evaluations(const struct progress_totals *totals)
{
	struct json *list = json_array_new();

	for (size_t i = 0; i < totals->eval_count; i++) {
		const struct progress_eval *eval = &totals->evals[i];
		struct json *json = json_add_object(list, NULL);

		json_add_count(json, "epoch", eval->epoch);
		json_add_count(json, "step", eval->step);
		json_add_real(json, "train_loss", eval->train_loss);
		json_add_real(json, "test_loss", eval->loss);
		json_add_real(json, "accuracy", eval->accuracy);
		progress_add_r2(json, eval);
		progress_add_worst(json, eval);
		json_add_real(json, "elapsed_s", eval->elapsed_s);
	}
	return list;
}

static void add_best(struct json *json, const struct summary *summary)
{
	const struct progress_totals *totals = &summary->totals;
	const struct best *best = &totals->best;

	best_add_json(json, best);
	if (best->by != BEST_NONE)
		json_add_bool(json, "early_stop",
			      summary->end == SUPERVISE_DONE && totals->step < totals->steps &&
				      best_ends(best, summary->patience));
}

static void add_classes(struct json *json, const struct progress_totals *totals)
{
	struct json *means;

	json_copy_member(json, totals->model, "majority_class");
	json_copy_member(json, totals->model, "majority_accuracy");
	if (!totals->classes)
		return;
	means = json_add_object(json, "class_means");
	json_copy_member(means, totals->model, "precision");
	json_copy_member(means, totals->model, "recall");
	json_copy_member(means, totals->model, "f1");
	json_add(json, "classes", json_clone(totals->classes));
}

struct json *summary_json(const struct summary *summary)
{
	const struct progress_totals *totals = &summary->totals;
	struct json *json = json_object_new();

	json_add_text(json, "kind", "result");
	json_add_text(json, "result", end_names[summary->end]);
	json_add_text(json, "state", end_names[summary->end]);
	json_add_count(json, "exit_status", (uint64_t)summary->exit_status);
	if (summary->end > SUPERVISE_STOPPED)
		json_add_text(json, "error", summary->why->text);
	if (summary->end > SUPERVISE_STOPPED && summary->diverged)
		json_add_bool(json, "diverged", true);
	if (summary->report && summary->report[0])
		json_add_text(json, "report", summary->report);
	json_add_text(json, "name", summary->name);
	json_add_text(json, "run_dir", summary->rundir);
	json_add_count(json, "pid", (uint64_t)getpid());
	json_add_real(json, "started", summary->started);
	json_add_real(json, "ended", clock_wall());
	json_add_count(json, "world", summary->world);
	json_add_count(json, "hosts", summary->hosts);
	if (summary->emulated_hosts)
		json_add_count(json, "emulated_hosts", summary->emulated_hosts);
	if (!totals->launched) {
		json_add_count(json, "parameters", totals->parameters);
		json_add_count(json, "checkpoint_step", summary->checkpoint_step);
	}
	status_add_totals(json, totals);
	if (totals->eval_count)
		json_add(json, "evaluations", evaluations(totals));
	add_best(json, summary);
	add_classes(json, totals);
	if (summary->plan)
		json_add(json, "plan", plan_result(summary, totals));
	return json;
}

bool summary_is_done(const struct json *result)
{
	return json_has_text(result, "state", end_names[SUPERVISE_DONE]);
}

struct json *summary_of_complete(const struct summary *summary, bool *is_stored)
{
	struct json *stored = run_file_json(summary->rundir, RUNDIR_RESULT);

	*is_stored = summary_is_done(stored) &&
		     json_get_count(stored, "step", 0) == summary->totals.step;
	if (!*is_stored) {
		json_free(stored);
		return summary_json(summary);
	}
	result_upgrade(stored, summary->rundir);
	json_add_text(stored, "run_dir", summary->rundir);
	return stored;
}

/* Launched programs keep checkpoints of their own. The error comes last, as it may have advice. */
static void log_launched(const struct json *result, const char *error)
{
	log_info("%s after %s; to start the program again: dstrain resume %s %s%s",
		 error ? "ended" : "stopped",
		 units_show_seconds(json_get_real(result, "elapsed_s", 0)).text,
		 shell_path(json_get_text(result, "run_dir")).text,
		 json_get_bool(result, "amended", false)
			 ? "(keeps your changes to it)"
			 : "[-- OPTIONS that make it load its checkpoint]",
		 error ? "; after editing the script, add --allow-changes" : "");
	if (error)
		log_error("%s", error);
}

void summary_log(const struct json *result)
{
	const char *path = json_get_text(result, "run_dir");
	const char *error = json_get_text(result, "error"),
		   *report = json_get_text(result, "report");
	unsigned long long saved = json_get_count(result, "checkpoint_step", 0);
	SCOPED_FREE char *copy = safe_copy_show(result);

	if (summary_is_done(result)) {
		SCOPED_FREE char *rise = scores_loss_rise(result);

		scores_warn(json_get(result, "model"), result);
		if (rise)
			log_warn("%s", rise);
		return;
	}
	if (copy)
		log_info("safe copy: %s", copy);
	if (json_get(result, "command") && json_get_real(result, "elapsed_s", 0) > 0) {
		fputs(report && !echo_has_shown(report) ? report : "", stderr);
		log_launched(result, error);
		return;
	}
	if (error)
		log_error("%s", error);
	fputs(report ? report : "", stderr);
	if (json_get(result, "command") && !error)
		log_info("stopped before the processes started");
	else if (!saved && !error)
		log_info("stopped before the first step");
	else if (!error)
		log_info("stopped after step %llu; continue with: dstrain resume %s",
			 json_get_count(result, "step", 0), shell_path(path).text);
	else if (saved)
		log_info("the checkpoint of step %llu is kept; continue with: dstrain resume %s",
			 saved, shell_path(path).text);
}
