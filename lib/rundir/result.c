/* Scores in the result of a run. */
#define _DEFAULT_SOURCE /* realpath */
#include "lib/rundir/result.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/best.h"
#include "lib/protocol/eval_metrics.h"
#include "lib/rundir/metrics_scan.h"
#include "lib/system/file.h"

enum { STORED_EVALS = 1000 };

bool result_in_sweep(const char *dir)
{
	SCOPED_FREE char *real = realpath(dir, NULL), *record = NULL;

	if (!real)
		return false;
	record = xasprintf("%s/../.recipes%s.yaml", real, strrchr(real, '/'));
	return file_exists(record);
}

bool result_is_validation(const char *dir)
{
	struct metrics_scan scan = metrics_scan_open(dir);
	bool found = result_in_sweep(dir);

	while (!found && metrics_scan_next(&scan, NULL))
		found = metrics_scan_has(&scan, "split", "validation");
	metrics_scan_close(&scan);
	return found;
}

struct json *result_model(const struct json *row, bool best)
{
	static const char *const keys[] = { "step",
					    "split",
					    "samples",
					    "loss",
					    "accuracy",
					    "perplexity",
					    "roc_auc",
					    "precision",
					    "recall",
					    "f1",
					    "r2",
					    "rmse",
					    "baseline_rmse",
					    "majority_class",
					    "majority_accuracy",
					    "beats_baseline",
					    "r2_training_mean",
					    "per_host" };
	struct json *model = json_object_new();

	json_add_text(model, "checkpoint", best ? "best" : "last");
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		json_copy_member(model, row, keys[i]);
	return model;
}

struct json *result_abridged(const struct json *result)
{
	const struct json *evals = json_get(result, "evaluations");
	size_t count = json_size(evals), every = (count + STORED_EVALS - 1) / STORED_EVALS;
	struct json *copy = json_clone(result), *kept;

	if (count <= STORED_EVALS)
		return copy;
	kept = json_add_array(copy, "evaluations");
	for (size_t i = 0; i < count; i++)
		if ((count - 1 - i) % every == 0 ||
		    json_get_count(json_at(evals, i), "step", 0) == best_get_json(result).step)
			json_add(kept, NULL, json_clone(json_at(evals, i)));
	json_add_count(copy, "evaluation_count", count);
	return copy;
}

void result_add_epsilon(struct json *to, double epsilon)
{
	if (!(epsilon > 0))
		return;
	json_add_real(to, "epsilon_spent", epsilon);
	json_add_bool(to, "secret_noise", true);
}

bool result_has_epsilon(const struct json *json)
{
	return json_get_bool(json, "secret_noise", false);
}

static void rename_r2(struct json *json)
{
	if (!json_get(json, "r2"))
		return;
	json_add_real(json, "r2_training_mean", json_get_real(json, "r2", NAN));
	json_add_real(json, "r2", NAN);
}

void result_upgrade_row(struct json *row, bool validation)
{
	if (json_get(row, "split"))
		return;
	json_add_text(row, "split", eval_split(validation));
	rename_r2(row);
}

/* An entry of `evaluations`; NULL: an earlier attempt evaluated that step, or none did. */
static const struct json *find_evaluation(const struct json *result, uint64_t step)
{
	const struct json *evals = json_get(result, "evaluations");

	for (size_t i = 0; i < json_size(evals); i++)
		if (json_get_count(json_at(evals, i), "step", 0) == step)
			return json_at(evals, i);
	return NULL;
}

static void upgrade_model(struct json *result, bool validation)
{
	const struct json *evals = json_get(result, "evaluations");
	struct best best = best_get_json(result);
	const struct json *eval = best.step ? find_evaluation(result, best.step)
					    : json_at(evals, json_size(evals) - 1);
	SCOPED_JSON struct json *row = eval ? json_clone(eval) : json_object_new();

	json_add_real(row, "loss", json_get_real(row, "test_loss", NAN));
	if (best.step) {
		json_add_count(row, "step", best.step);
		json_add_real(row, best_names[best.by], best.value);
	}
	result_upgrade_row(row, validation);
	json_copy_member(row, result, "majority_class");
	json_copy_member(row, result, "majority_accuracy");
	json_add(result, "model", result_model(row, best.step > 0));
}

void result_upgrade(struct json *result, const char *dir)
{
	const struct json *last = find_evaluation(result, json_get_count(result, "step", 0));
	const struct json *evals = json_get(result, "evaluations");
	struct json *upgraded;
	bool validation;

	if (!result_has_epsilon(result))
		json_remove(result, "epsilon_spent");
	if (!json_get(result, "loss") || json_get(result, "batch_loss"))
		return;
	json_add_real(result, "batch_loss", json_get_real(result, "loss", NAN));
	json_add_real(result, "loss", json_get_real(last, "train_loss", NAN));
	if (!evals)
		return;
	validation = json_get(result, "best") || result_in_sweep(dir);
	upgrade_model(result, validation);
	result_upgrade_row(result, validation);
	upgraded = json_array_new();
	for (size_t i = 0; i < json_size(evals); i++) {
		struct json *eval = json_clone(json_at(evals, i));

		rename_r2(eval);
		json_add(upgraded, NULL, eval);
	}
	json_add(result, "evaluations", upgraded);
}
