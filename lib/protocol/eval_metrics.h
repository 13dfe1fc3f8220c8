/* Metrics of one evaluation, defined as in scikit-learn. Runs and `dstrain eval` both use them. */
#ifndef DSTRAIN_LIB_PROTOCOL_EVAL_METRICS_H
#define DSTRAIN_LIB_PROTOCOL_EVAL_METRICS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct class_scores;
struct json;

/* Totals over the evaluation set. Losses are in the unit of the labels. */
struct eval_sums {
	bool validation; /* this split is also used for model selection */
	bool regression; /* implied by a mean_loss */
	bool perplexity; /* the loss is the negative log-likelihood of tokens */
	uint64_t samples;
	double loss;	       /* mean */
	double accuracy;       /* NAN: regression */
	double label_variance; /* NAN: not a regression, or a single sample */
	double mean_loss;      /* MSE of predicting the training mean; NAN: no such baseline */
	size_t majority_class;
	double majority_accuracy;	    /* NAN: no classes */
	const struct class_scores *classes; /* may be NULL */
	const struct json *names;	    /* class names; NULL: classes are numbered */
};

/* Coefficient of determination. Constant labels give 1 if the MSE is 0, and otherwise 0. */
double eval_r2(double mse, double label_variance);
const char *eval_split(bool validation); /* "validation" or "test" */
bool eval_is_validation(const struct json *metrics);
/* Adds `split`, `samples`, `loss` and `accuracy`, and where they apply `perplexity`, `r2`, `rmse`,
 * `baseline_rmse`, `roc_auc`, `majority_class`, `majority_accuracy` and `beats_baseline`. */
void eval_metrics_add(struct json *to, const struct eval_sums *sums);

#endif
