/* A run in a report or comparison, with the data from its directory. */
#define _DEFAULT_SOURCE /* alphasort, scandir */
#include "cmd/report/subject.h"

#include <dirent.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/report/network.h"
#include "cmd/report/ranks.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/protocol/eval_metrics.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/result.h"
#include "lib/rundir/run_file.h"
#include "lib/system/file.h"

/* Facts that the page draws. Paths and process ids of this machine stay out of it. */
static const char *const facts[] = { "started",	    "payload_sent", "payload_fp32",
				     "header_sent", "control_sent", "bytes_sent" };

static void read_recipe(struct subject *subject)
{
	subject->recipe_path = path_join(subject->run.dir, RUNDIR_RECIPE);
	run_file_recipe(&subject->recipe, subject->run.dir);
	file_read(&subject->recipe_text, subject->recipe_path, SIZE_MAX / 2, IGNORE_ERROR);
}

/* Returns the shortest end of the run's path that no other run shares, such as "b/runs/telco". */
static char *subject_label(const struct subject *subjects, size_t count, size_t i)
{
	const char *dir = subjects[i].run.dir, *slash = strrchr(dir, '/');

	for (size_t k = 0; k < count; k++)
		while (k != i && slash > dir && path_has_suffix(subjects[k].run.dir, slash))
			for (slash--; *slash != '/';)
				slash--;
	return xstrdup(slash > dir || count == 1 ? slash + 1 : dir);
}

static void complete_fact(struct json *to, const char *key, const struct json *row,
			  const char *row_key)
{
	if (isnan(json_get_real(to, key, NAN)) && json_get(row, row_key))
		json_add(to, key, json_clone(json_get(row, row_key)));
}

/* Reads new rows of metrics.jsonl, and takes from them what the result lacks: a killed run has no
 * result. */
static void read_metrics(struct subject *subject)
{
	const struct metrics_reader *metrics = &subject->metrics;
	struct json *to = subject->run.facts;

	metrics_reader_update(&subject->metrics);
	complete_fact(to, "step", metrics->last_step, "step");
	complete_fact(to, "elapsed_s", metrics->last_step, "elapsed_s");
	complete_fact(to, "samples_per_s", metrics->last_step, "samples_per_s");
	complete_fact(to, "tokens_per_s", metrics->last_step, "tokens_per_s");
	complete_fact(to, "step_factor", metrics->last_step, "step_factor");
	complete_fact(to, "loss", metrics->last_step, "epoch_loss");
	complete_fact(to, "test_loss", metrics->last_eval, "loss");
	complete_fact(to, "accuracy", metrics->last_eval, "accuracy");
	complete_fact(to, "r2", metrics->last_eval, "r2");
	if (!json_get(to, "model") && metrics->model)
		json_add(to, "model", json_clone(metrics->model));
}

/* Adds the runs in a directory that is not a run, such as that of a sweep. */
static void add_within(struct opt_texts *runs, const char *dir)
{
	struct dirent **entries;
	int count =
		run_file_exists(dir, RUNDIR_RECIPE) ? 0 : scandir(dir, &entries, NULL, alphasort);

	for (int i = 0; i < count; i++) {
		SCOPED_FREE char *path = path_join(dir, entries[i]->d_name);

		if (entries[i]->d_name[0] != '.' && run_file_exists(path, RUNDIR_RECIPE))
			opt_texts_add(runs, path);
		free(entries[i]);
	}
	if (count > 0)
		free(entries);
}

struct opt_texts subjects_expand(const char *const *operands, size_t count)
{
	struct opt_texts runs = { 0 };

	for (size_t i = 0; i < count; i++) {
		SCOPED_FREE char *here = path_join("runs", operands[i]);
		bool is_name = !strchr(operands[i], '/') && !file_exists(operands[i]);
		size_t before = runs.count;

		add_within(&runs, is_name ? here : operands[i]);
		if (runs.count == before)
			opt_texts_add(&runs, operands[i]);
	}
	return runs;
}

int subjects_open(struct subject *subjects, const char *const *words, size_t count,
		  struct error *err)
{
	for (size_t i = 0; i < count; i++) {
		if (run_find(&subjects[i].run, words[i], err) < 0)
			return -1;
		for (size_t k = 0; k < i; k++)
			if (strcmp(subjects[k].run.dir, subjects[i].run.dir) == 0)
				return error_set(err, "'%s' and '%s' are the same run", words[k],
						 words[i]);
		subjects[i].metrics.dir = subjects[i].run.dir;
		read_metrics(&subjects[i]);
		read_recipe(&subjects[i]);
	}
	for (size_t i = 0; i < count; i++)
		subjects[i].label = subject_label(subjects, count, i);
	return 0;
}

void subject_refresh(struct subject *subject)
{
	run_refresh(&subject->run);
	if (subject->run.live) /* it may have been resumed */
		json_free(TAKE(subject->predictions));
	read_metrics(subject);
}

const struct json *subject_model(const struct subject *subject)
{
	return json_get(subject->run.facts, "model");
}

/* The result covers only one attempt, but only it has a command's traffic after the last step. */
double subject_sent(const struct subject *subject)
{
	return fmax(subject->metrics.sent, json_get_real(subject->run.facts, "bytes_sent", 0));
}

static void add_if(struct json *to, const char *key, struct json *value)
{
	if (value)
		json_add(to, key, value);
}

static struct json *figures_json(const struct subject *subject)
{
	struct json *json = json_array_new();
	struct headline figures[FIGURES] = { 0 };

	subject_figures(subject, figures);
	for (size_t i = 0; i < FIGURES && figures[i].label; i++) {
		struct json *pair = json_add_array(json, NULL);

		json_add_text(pair, NULL, figures[i].label);
		json_add_text(pair, NULL, figures[i].text);
	}
	return json;
}

/* One step without a guarantee voids the epsilon of the whole run. */
static struct json *steps_json(const struct metrics_reader *metrics)
{
	struct json *json = series_json(&metrics->steps);

	if (!result_has_epsilon(metrics->last_step))
		json_remove(json, "epsilon_spent");
	return json;
}

/* Adds the times of the ranks, the network, the plan and the groups. */
static void add_cluster(struct json *to, const struct subject *subject)
{
	const struct json *result = json_get(subject->run.facts, "plan");
	SCOPED_JSON struct json *stored = run_file_json(subject->run.dir, RUNDIR_PLAN);
	struct json *plan = network_plan_json(stored);
	struct json *ranks = ranks_json(subject->run.dir);
	uint64_t world =
		json_get_count(subject->run.facts, "world", json_size(json_get(ranks, "hosts")));

	json_add_count(to, "world", world);
	add_if(to, "ranks", ranks);
	network_add_links(to, subject->run.dir);
	if (plan && result) {
		json_add_real(plan, "predicted_s", json_get_real(result, "predicted_s", 0));
		json_add_real(plan, "measured_s", json_get_real(result, "measured_s", 0));
	}
	if (plan && settings_has(&subject->recipe, "model.command"))
		json_add_bool(plan, "communication_only", true);
	add_if(to, "plan", plan);
	add_if(to, "schedule", phases_json(&subject->recipe, stored, (int)world));
}

struct json *subject_json(const struct subject *subject)
{
	struct json *json = json_object_new();

	json_add_text(json, "name", subject->label);
	json_add_bool(json, "live", subject->run.live);
	json_add_bool(json, "validation", eval_is_validation(subject_model(subject)));
	json_add_text(json, "error", json_get_text(subject->run.facts, "error"));
	for (size_t i = 0; i < ARRAY_SIZE(facts); i++)
		json_add_real(json, facts[i], json_get_real(subject->run.facts, facts[i], 0));
	json_add(json, "figures", figures_json(subject));
	json_add(json, "steps", steps_json(&subject->metrics));
	json_add(json, "evals", series_json(&subject->metrics.evals));
	json_add_real(json, "total_sent", subject_sent(subject));
	json_copy_member(json, subject->run.facts, "classes");
	if (subject->predictions)
		json_add(json, "evaluation", json_clone(subject->predictions));
	json_copy_member(json, subject_model(subject), "per_host");
	if (subject->metrics.members)
		json_add(json, "members", json_clone(subject->metrics.members));
	add_if(json, "decisions", decision_log_json(&subject->metrics.decisions));
	json_add_count(json, "steps_per_epoch", subject->metrics.steps_per_epoch);
	if (json_has_text(subject_model(subject), "checkpoint", "best"))
		json_add_count(json, "best_step",
			       json_get_count(subject_model(subject), "step", 0));
	add_cluster(json, subject);
	return json;
}

void subjects_free(struct subject *subjects, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		run_release(&subjects[i].run);
		metrics_reader_release(&subjects[i].metrics);
		settings_release(&subjects[i].recipe);
		buf_release(&subjects[i].recipe_text);
		free(subjects[i].recipe_path);
		json_free(subjects[i].predictions);
		free(subjects[i].label);
	}
	free(subjects);
}
