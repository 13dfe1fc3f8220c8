/* Metrics of one evaluation. */
#include "lib/protocol/eval_metrics.h"

#include <math.h>

#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/protocol/class_scores.h"

/* Critical values of a one-sided test at the 5 % level. A validation score is the best of several,
 * so its level is divided by ten (Bonferroni correction). */
#define Z_TEST	     1.645
#define Z_VALIDATION 2.576

double eval_r2(double mse, double label_variance)
{
	return label_variance == 0 ? mse == 0 : 1 - mse / label_variance;
}

const char *eval_split(bool validation)
{
	return validation ? "validation" : "test";
}

bool eval_is_validation(const struct json *metrics)
{
	return json_has_text(metrics, "split", eval_split(true));
}

/* McNemar's test: the advantage in correct predictions, over the root of the number of samples that
 * only the model or only the baseline gets right. Without class scores, uses the upper bound of
 * that number. */
static double classification_z(const struct eval_sums *sums)
{
	const struct class_scores *classes = sums->classes;
	double samples = (double)sums->samples, both = 0;
	double model = sums->accuracy * samples, baseline = sums->majority_accuracy * samples;

	if (classes && sums->majority_class < classes->classes)
		both = (double)classes->correct[sums->majority_class];
	return model > baseline ? (model - baseline) / sqrt(model + baseline - 2 * both) : 0;
}

/* Likelihood-ratio test for Gaussian errors. */
static double regression_z(const struct eval_sums *sums)
{
	if (!(sums->loss < sums->mean_loss))
		return 0;
	return sqrt((double)sums->samples * log(sums->mean_loss / sums->loss));
}

void eval_metrics_add(struct json *to, const struct eval_sums *sums)
{
	double critical = sums->validation ? Z_VALIDATION : Z_TEST;

	json_add_text(to, "split", eval_split(sums->validation));
	json_add_count(to, "samples", sums->samples);
	json_add_real(to, "loss", sums->loss);
	json_add_real(to, "accuracy", sums->accuracy);
	if (sums->perplexity)
		json_add_real(to, "perplexity", exp(sums->loss));
	if (sums->classes && sums->classes->classes == 2)
		json_add_real(to, "roc_auc", class_scores_roc_auc(sums->classes));
	if (sums->regression || !isnan(sums->mean_loss)) {
		json_add_real(to, "r2", eval_r2(sums->loss, sums->label_variance));
		json_add_real(to, "rmse", sqrt(sums->loss));
	}
	if (!isnan(sums->mean_loss)) {
		json_add_real(to, "baseline_rmse", sqrt(sums->mean_loss));
		json_add_bool(to, "beats_baseline", regression_z(sums) > critical);
	} else if (!isnan(sums->majority_accuracy)) {
		SCOPED_FREE char *name = class_name(sums->names, sums->majority_class);

		json_add_text(to, "majority_class", name);
		json_add_real(to, "majority_accuracy", sums->majority_accuracy);
		json_add_bool(to, "beats_baseline", classification_z(sums) > critical);
	}
}
