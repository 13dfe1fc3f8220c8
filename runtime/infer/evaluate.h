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

/* Scores `count` test samples from `first` on. Adds to the classes' scores, unless `classes` has
 * none or is NULL. */
struct score evaluate(struct model *model, const float *weight, struct loader *loader, size_t first,
		      size_t count, struct class_scores *classes);
/* Number of classes that get scores of their own; 0: a regression, or targets are tokens. */
size_t evaluate_classes(const struct dataset *train);

struct evaluation {
	size_t samples, parameters;
	struct score score;
	bool accuracy;	 /* classification, for which accuracy is defined */
	bool regression; /* of a built-in model, for which R2 and RMSE are defined */
	double mean_loss, label_variance; /* as in struct eval_sums */
	struct class_scores classes;
	struct json *names;	  /* of the classes, owned; NULL: they have numbers */
	struct majority majority; /* baseline of the accuracy */
};

/* Loads the job's test data and built-in model, reads the weights from the safetensors file at
 * `path`, and evaluates all test samples in this process. */
int evaluate_builtin(struct evaluation *out, const struct job *job, const char *path,
		     struct error *err);
/* Adds all metrics, as `dstrain eval --json` prints them. */
void evaluation_add_json(struct json *json, const struct evaluation *evaluation, bool validation);
void evaluation_release(struct evaluation *evaluation); /* also after a failure */

#endif
