/* Prints the scores of a model. */
#include "cmd/cli/scores.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/base/units.h"
#include "lib/config/recipe.h"
#include "lib/config/setting.h"
#include "lib/protocol/class_scores.h"
#include "lib/protocol/eval_metrics.h"
#include "lib/rundir/run_file.h"
#include "lib/system/log.h"

#define IMBALANCED 0.75 /* share of the majority class from which class weights are suggested */
#define AT_CHANCE  0.1	/* greatest advantage in accuracy for which a remedy is suggested */
#define ROUNDING   1e-5 /* relative difference between losses of the same weights */

static const struct score_format {
	const char *key, *name;
	int decimals; /* 0: six significant digits */
	bool percent;
} formats[] = {
	{ "loss", "loss", 0, false },
	{ "perplexity", "perplexity", 2, false },
	{ "accuracy", "accuracy", 2, true },
	{ "roc_auc", "ROC AUC", 4, false },
	{ "r2", "R2", 3, false },
	{ "rmse", "RMSE", 0, false },
};

static bool is_test(const struct json *scores)
{
	return !json_get_text(scores, "split") || json_has_text(scores, "split", eval_split(false));
}

/* Adds the label of a score that is known, and returns whether it is. */
static bool add_label(struct table *table, const struct json *scores, const char *name,
		      double value)
{
	if (isnan(value))
		return false;
	if (is_test(scores))
		table_add(table, "%s", name);
	else
		table_add(table, "%s %s", json_get_text(scores, "split"), name);
	return true;
}

static void add_baseline(struct table *table, const struct json *scores)
{
	const char *majority = json_get_text(scores, "majority_class");
	double rmse = json_get_real(scores, "baseline_rmse", NAN);
	char text[CLASS_TEXT];

	if (majority)
		table_add_pair(table, "baseline", "accuracy %.2f %% (majority class '%s')",
			       100 * json_get_real(scores, "majority_accuracy", NAN),
			       class_show(text, majority));
	else if (!isnan(rmse))
		table_add_pair(table, "baseline", "RMSE %.6g (mean of the training labels)", rmse);
}

static struct units_text show_score(const struct score_format *format, double value)
{
	if (format->decimals == 0)
		return units_format("%.6g", value);
	return units_format("%.*f%s", format->decimals, format->percent ? 100 * value : value,
			    format->percent ? " %" : "");
}

void scores_add_rows(struct table *table, const struct json *scores, const struct json *initial,
		     const char *test_loss)
{
	for (size_t i = 0; i < ARRAY_SIZE(formats); i++) {
		const struct score_format *format = &formats[i];
		double value = json_get_real(scores, format->key, NAN);
		double before = json_get_real(initial, format->key, NAN);

		if (strcmp(format->key, "r2") == 0 && isnan(value) &&
		    add_label(table, scores, "R2", json_get_real(scores, "r2_training_mean", NAN)))
			table_add(table,
				  "not recorded by older versions of dstrain; run `dstrain eval`");
		if (!add_label(table, scores, i == 0 && is_test(scores) ? test_loss : format->name,
			       value))
			continue;
		if (isnan(before))
			table_add(table, "%s", show_score(format, value).text);
		else
			table_add(table, "%s (before training: %s)", show_score(format, value).text,
				  show_score(format, before).text);
	}
	add_baseline(table, scores);
}

char *scores_loss_rise(const struct json *result)
{
	const struct json *model = json_get(result, "model");
	double before = json_get_real(json_get(result, "initial"), "loss", NAN);
	double after = json_get_real(model, "loss", NAN);

	if (!(after > before * (1 + ROUNDING)))
		return NULL;
	return xasprintf("training made the model worse: the %s loss rose from %.6g to %.6g at "
			 "step %llu; try a lower learning rate, fewer steps or more data",
			 eval_split(eval_is_validation(model)), before, after,
			 json_get_count(model, "step", 0));
}

/* The cross-entropy of a model that knows only the frequencies of the classes. */
static double chance_loss(const struct json *classes)
{
	double samples = 0, sum = 0;

	for (size_t i = 0; i < json_size(classes); i++) {
		double count = json_get_real(json_at(classes, i), "count", 0);

		samples += count;
		sum += count > 0 ? count * log(count) : 0;
	}
	return samples > 0 ? log(samples) - sum / samples : NAN;
}

/* Returns the likeliest remedy for a classifier that stayed at chance. */
static const char *find_remedy(const struct json *result, double majority)
{
	SCOPED(settings_release) struct settings recipe = { 0 };
	double rate;
	bool adam;

	run_file_recipe(&recipe, json_get_text(result, "run_dir"));
	adam = recipe_is(&recipe, "train.optimizer.name", "adamw");
	rate = recipe_real(&recipe, "train.optimizer.lr", NAN);
	if (!settings_has(&recipe, "model.preset") && !settings_has(&recipe, "model.layers"))
		return NULL;
	if (recipe_first(&recipe, "data.text") && recipe_real(&recipe, "data.ngrams", 0) == 0)
		return "if few words recur, try --set data.ngrams=4";
	if (majority >= IMBALANCED && recipe_is(&recipe, "train.class_weights", "none"))
		return "try --set train.class_weights=balanced, and compare recall";
	if (json_get_real(result, "loss", NAN) < 0.8 * chance_loss(json_get(result, "classes")))
		return "it fits only the training data, so check the labels or add samples";
	if (recipe_is(&recipe, "data.standardise", "no"))
		return "try --set data.standardise=yes";
	if (!adam && settings_has(&recipe, "train.optimizer.name"))
		return "try --set train.optimizer=adamw";
	if (adam && (rate > 0.03 || rate <= 1e-4))
		return "try --set train.optimizer.lr=0.001";
	if (adam && json_get_count(result, "step", 0) < 100)
		return "train for more steps or epochs";
	return "check that the features can predict the label, or try a larger model";
}

/* With balanced classes, a guess beats the baseline if its class is rare in the test data. */
static void warn_of_guessing(const struct json *result, double accuracy, double majority)
{
	double classes = (double)json_size(json_get(result, "classes"));
	const char *remedy = NULL;

	if (classes > 1 && accuracy < 1 / classes + AT_CHANCE &&
	    json_get_real(result, "loss", NAN) > 0.99 * log(classes))
		remedy = find_remedy(result, majority);
	if (remedy)
		log_warn("the training loss stayed at the level of chance; %s", remedy);
}

void scores_warn(const struct json *scores, const struct json *result)
{
	const char *remedy = NULL;
	double accuracy = json_get_real(scores, "accuracy", NAN);
	double majority = json_get_real(scores, "majority_accuracy", NAN);
	double rmse = json_get_real(scores, "rmse", NAN);
	double baseline = json_get_real(scores, "baseline_rmse", NAN);
	const char *split = json_get_text(scores, "split");
	char text[200];

	if (json_get_bool(scores, "beats_baseline", true)) {
		if (result)
			warn_of_guessing(result, accuracy, majority);
		return;
	}
	if (isnan(majority))
		snprintf(text, sizeof(text),
			 "RMSE %.6g, compared with %.6g for the mean of the training labels", rmse,
			 baseline);
	else
		snprintf(text, sizeof(text),
			 "accuracy %.2f %%, compared with %.2f %% for the majority class",
			 100 * accuracy, 100 * majority);
	/* An accuracy far above the baseline only lacks test samples. */
	if (result && accuracy < majority + AT_CHANCE)
		remedy = find_remedy(result, majority);
	if (remedy)
		log_warn("the model does not beat the baseline%s: %s %s; %s",
			 accuracy > majority ? " significantly" : "", split, text, remedy);
	else if (accuracy > majority || rmse < baseline)
		log_warn("the model does not beat the baseline significantly: %s %s; with %llu "
			 "samples, this difference can arise by chance",
			 split, text, json_get_count(scores, "samples", 0));
	else
		log_warn("the model does not beat the baseline: %s %s", split, text);
}

char *left_out_describe(const struct json *counts)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < json_size(counts); i++) {
		unsigned long long rows = json_get_count(json_at(counts, i), "train", 0) +
					  json_get_count(json_at(counts, i), "test", 0);

		if (rows && text.length)
			buf_addf(&text, ", %llu on %s", rows, json_key_at(counts, i));
		else if (rows)
			buf_addf(&text, "%llu row%s on %s", rows, rows == 1 ? "" : "s",
				 json_key_at(counts, i));
	}
	return text.length ? buf_take(&text) : NULL;
}
