/* Evaluation of a model on the test data. */
#ifndef DSTRAIN_RUNTIME_INFER_EVALUATE_H
#define DSTRAIN_RUNTIME_INFER_EVALUATE_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/protocol/class_scores.h"
#include "runtime/data/core/majority.h"
#include "runtime/model/batch.h"

struct dataset;
struct error;
struct json;
struct loader;
struct job;
struct model;

/* Scores `count` test samples starting at `first`. Accumulates per-class scores in `classes`,
 * which may be NULL or empty. A sample of an unseen class counts as wrong, with the mean loss of
 * the others. */
struct score evaluate(struct model *model, const float *weight, struct loader *loader, size_t first,
		      size_t count, struct class_scores *classes);
/* Adds the predictions of the last forward pass. `unseen`: the model has none of the labels. */
void evaluate_predictions(struct model *model, const struct batch *batch, bool unseen,
			  struct class_scores *classes);
/* Returns the number of classes with per-class scores: 0 for regression and language models. */
size_t evaluate_classes(const struct dataset *train);
/* True if the model's loss is the negative log-likelihood of tokens. */
bool evaluate_has_perplexity(const struct model *model, const struct dataset *train);

struct evaluation {
	size_t samples, parameters;
	struct score score;
	bool accuracy;	 /* classification, for which accuracy is defined */
	bool regression; /* built-in regression, for which R2 and RMSE are defined */
	bool perplexity; /* see evaluate_has_perplexity */
	double mean_loss, label_variance; /* see struct eval_sums */
	struct class_scores classes;
	struct json *names; /* owned class names; NULL: classes are numbered */
	struct json *pairs; /* owned actual and predicted values of a regression; may be NULL */
	struct majority majority; /* majority-class baseline */
};

/* Loads the job's test data and built-in model, reads the weights from the safetensors file at
 * `path`, and evaluates all test samples in this process. */
int evaluate_builtin(struct evaluation *out, const struct job *job, const char *path,
		     struct error *err);
/* Adds all metrics, as `dstrain eval --json` prints them. */
void evaluation_add_json(struct json *json, const struct evaluation *evaluation, bool validation);
void evaluation_release(struct evaluation *evaluation); /* also after a failure */

#endif
