/* Key figures of a run. */
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "cmd/report/subject.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/units.h"
#include "lib/config/recipe.h"
#include "lib/protocol/eval_metrics.h"

static double fact(const struct subject *subject, const char *key)
{
	return json_get_real(subject->run.facts, key, NAN);
}

static void figure_add(struct headline **at, const char *label, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

static void figure_add(struct headline **at, const char *label, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	(*at)->label = label;
	vsnprintf((*at)->text, sizeof((*at)->text), format, args);
	va_end(args);
	(*at)++;
}

/* NAN: the run has none. */
static void figure_add_real(struct headline **at, const char *label, double value, int decimals,
			    const char *unit)
{
	if (isnan(value))
		figure_add(at, label, "%s", "");
	else
		figure_add(at, label, "%.*f%s", decimals, value, unit);
}

static void figure_add_loss(struct headline **at, const char *label, double value)
{
	figure_add(at, label, "%s", isnan(value) ? "" : units_show_loss(value).text);
}

/* Six significant digits without an exponent, so that a score and its baseline look alike. */
static void figure_add_rmse(struct headline **at, const char *label, double rmse)
{
	figure_add_real(at, label, rmse, rmse > 0 ? (int)fmax(5 - floor(log10(rmse)), 0) : 0, "");
}

/* Each score has a figure for either split, so that all runs have the same labels. */
static void add_scores(struct headline **at, const struct json *model)
{
	static const struct {
		const char *key, *test, *validation, *unit;
		double factor;
		int decimals;
	} scores[] = {
		{ "accuracy", "Accuracy", "Validation accuracy", " %", 100, 2 },
		{ "perplexity", "Perplexity", "Validation perplexity", "", 1, 2 },
		{ "roc_auc", "ROC AUC", "Validation ROC AUC", "", 1, 4 },
		{ "r2", "R²", "Validation R²", "", 1, 3 },
	};
	bool validation = eval_is_validation(model);
	double rmse = json_get_real(model, "rmse", NAN), loss = json_get_real(model, "loss", NAN);

	for (size_t i = 0; i < ARRAY_SIZE(scores); i++) {
		double value = scores[i].factor * json_get_real(model, scores[i].key, NAN);

		figure_add_real(at, scores[i].test, validation ? NAN : value, scores[i].decimals,
				scores[i].unit);
		figure_add_real(at, scores[i].validation, validation ? value : NAN,
				scores[i].decimals, scores[i].unit);
	}
	figure_add_rmse(at, "RMSE", validation ? NAN : rmse);
	figure_add_rmse(at, "Validation RMSE", validation ? rmse : NAN);
	figure_add_loss(at, "Test loss", validation ? NAN : loss);
	figure_add_loss(at, "Validation loss", validation ? loss : NAN);
}

static void add_results(struct headline **at, const struct subject *subject)
{
	const struct json *model = subject_model(subject);
	const struct json *initial = json_get(subject->run.facts, "initial");

	add_scores(at, model);
	figure_add_loss(at, "Initial loss", json_get_real(initial, "loss", NAN));
	figure_add_real(at, "Initial accuracy", 100 * json_get_real(initial, "accuracy", NAN), 2,
			" %");
	figure_add_real(at, "Initial perplexity", json_get_real(initial, "perplexity", NAN), 2, "");
	if (model)
		figure_add(at, "Evaluated model", "%s, step %llu",
			   json_get_text(model, "checkpoint"), json_get_count(model, "step", 0));
	else
		figure_add(at, "Evaluated model", "%s", "");
	figure_add_real(at, "Majority-class baseline",
			100 * json_get_real(model, "majority_accuracy", NAN), 2, " %");
	figure_add_rmse(at, "Baseline RMSE", json_get_real(model, "baseline_rmse", NAN));
	figure_add(at, "Beats baseline", "%s",
		   json_get_bool(model, "beats_baseline", true) ? "" : "no");
	figure_add_loss(at, "Training loss", fact(subject, "loss"));
}

/* The speed of a resumed run covers only its latest attempt. */
static void add_rate(struct headline **at, const char *label, const struct subject *subject,
		     const char *key)
{
	unsigned long long start = json_get_count(subject->run.facts, "start_step", 0);
	double speed = fact(subject, key);
	char since[40] = "";

	if (start)
		snprintf(since, sizeof(since), " since step %llu", start);
	figure_add_real(at, label, speed > 0 ? speed : NAN, speed < 10 ? 2 : 0, since);
}

/* Only the results of commands have these means. */
static void add_step_time(struct headline **at, const char *label, const struct subject *subject,
			  const char *key)
{
	double seconds = fact(subject, key);

	figure_add(at, label, "%s", isnan(seconds) ? "" : units_format("%.3g s", seconds).text);
}

static void add_cost(struct headline **at, const struct subject *subject)
{
	double seconds = fact(subject, "elapsed_s"), steps = fact(subject, "step");
	double planned = json_get_real(subject->run.facts, "steps", NAN);
	double sent = subject_sent(subject);

	figure_add(at, "Duration", "%s", isnan(seconds) ? "" : units_show_seconds(seconds).text);
	if (planned > steps)
		figure_add(at, "Steps", "%.0f of %.0f", steps, planned);
	else
		figure_add_real(at, "Steps", steps > 0 ? steps : NAN, 0, "");
	figure_add_real(at, "Steps relative to bsp", fact(subject, "step_factor"), 2,
			"× (estimated)");
	add_step_time(at, "Step time", subject, "step_s");
	add_step_time(at, "Waiting per step", subject, "exposed_comm_s");
	add_rate(at, "Samples/s", subject, "samples_per_s");
	add_rate(at, "Tokens/s", subject, "tokens_per_s");
	figure_add(at, "Data sent", "%s", sent > 0 ? units_show_bytes(sent).text : "");
}

static void add_strategy(struct headline **at, const struct subject *subject)
{
	const char *name = recipe_value(&subject->recipe, "sync.strategy", "");
	char chosen[DECISION_NAME] = "bsp"; /* on one host */

	if (strcmp(name, "auto") == 0 &&
	    (decision_log_strategy(&subject->metrics.decisions, chosen) ||
	     fact(subject, "hosts") == 1))
		figure_add(at, "Strategy", "auto (%s)", chosen);
	else
		figure_add(at, "Strategy", "%s", name);
}

void subject_figures(const struct subject *subject, struct headline figures[FIGURES])
{
	const struct json *run = subject->run.facts;
	unsigned long long ranks = json_get_count(run, "world", 0);
	unsigned long long parameters = json_get_count(run, "parameters", 0);
	struct headline *at = figures;

	add_results(&at, subject);
	add_cost(&at, subject);
	add_strategy(&at, subject);
	if (!ranks)
		ranks = json_size(json_get(run, "ranks"));
	figure_add_real(&at, "Ranks", ranks ? (double)ranks : NAN, 0, "");
	figure_add(&at, "Parameters", "%s",
		   parameters ? units_show_count((double)parameters).text : "");
	figure_add(&at, "State", "%s", run_state(&subject->run));
}
