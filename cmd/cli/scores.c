/* Prints the scores of a model. */
#include "cmd/cli/scores.h"

#include <math.h>
#include <stdio.h>

#include "lib/base/json.h"
#include "lib/base/table.h"
#include "lib/protocol/class_scores.h"
#include "lib/protocol/eval_metrics.h"
#include "lib/system/log.h"

#define IMBALANCED 0.75 /* share of the majority class from which class weights are suggested */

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

void scores_add_rows(struct table *table, const struct json *scores, const char *test_loss)
{
	double loss = json_get_real(scores, "loss", NAN);
	double accuracy = json_get_real(scores, "accuracy", NAN);
	double perplexity = json_get_real(scores, "perplexity", NAN);
	double auc = json_get_real(scores, "roc_auc", NAN);
	double r2 = json_get_real(scores, "r2", NAN), rmse = json_get_real(scores, "rmse", NAN);

	if (add_label(table, scores, is_test(scores) ? test_loss : "loss", loss))
		table_add(table, "%.6g", loss);
	if (add_label(table, scores, "perplexity", perplexity))
		table_add(table, "%.2f", perplexity);
	if (add_label(table, scores, "accuracy", accuracy))
		table_add(table, "%.2f %%", 100 * accuracy);
	if (add_label(table, scores, "ROC AUC", auc))
		table_add(table, "%.4f", auc);
	if (add_label(table, scores, "R2", r2))
		table_add(table, "%.3f", r2);
	else if (add_label(table, scores, "R2", json_get_real(scores, "r2_training_mean", NAN)))
		table_add(table, "not recorded by older versions of dstrain; run `dstrain eval`");
	if (add_label(table, scores, "RMSE", rmse))
		table_add(table, "%.6g", rmse);
	add_baseline(table, scores);
}

void scores_warn(const struct json *scores)
{
	double accuracy = json_get_real(scores, "accuracy", NAN);
	double majority = json_get_real(scores, "majority_accuracy", NAN);
	double rmse = json_get_real(scores, "rmse", NAN);
	double baseline = json_get_real(scores, "baseline_rmse", NAN);
	const char *split = json_get_text(scores, "split");
	char text[200];

	if (json_get_bool(scores, "beats_baseline", true))
		return;
	if (isnan(majority))
		snprintf(text, sizeof(text),
			 "RMSE %.6g, compared with %.6g for the mean of the training labels", rmse,
			 baseline);
	else
		snprintf(text, sizeof(text),
			 "accuracy %.2f %%, compared with %.2f %% for the majority class",
			 100 * accuracy, 100 * majority);
	if (accuracy > majority || rmse < baseline)
		log_warn("the model does not beat the baseline significantly: %s %s; with %llu "
			 "samples, this difference can arise by chance",
			 split, text, json_get_count(scores, "samples", 0));
	else
		log_warn("the model does not beat the baseline: %s %s", split, text);
	if (majority >= IMBALANCED)
		log_warn("the classes are imbalanced: train.class_weights=balanced gives rare "
			 "classes "
			 "more weight; compare recall rather than accuracy");
}
