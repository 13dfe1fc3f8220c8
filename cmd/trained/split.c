/* Distinguishes training, validation and test data. */
#include "cmd/trained/split.h"

#include <string.h>

#include "cmd/cli/job_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/best.h"
#include "lib/protocol/eval_metrics.h"
#include "lib/rundir/inputs.h"
#include "lib/rundir/result.h"
#include "runtime/data/npy.h"

/* Hashes the existing files of the recipe with these flags. Returns true if the recipe selects a
 * checkpoint. Sets *array as npy_array_name does for the test data. Errors were reported when the
 * model was evaluated. */
static bool read_recipe_inputs(struct inputs *out, char **array, const char *recipe, bool recorded,
			       const struct job_flags *flags)
{
	struct job_load load = { .trained = true, .recorded = recorded, .alone = true };
	bool valid = job_load(&load, recipe, flags) == 0;
	bool selects = valid && load.job.params.best != BEST_NONE;

	if (valid && out && job_record_collect(out, &load, IGNORE_ERROR) < 0)
		inputs_release(out);
	*array = valid ? npy_array_name(&load.job.data, DATA_TEST, NULL) : NULL;
	job_load_release(&load);
	return selects;
}

/* True if `now` evaluates on the samples that the run evaluated on. `was` and `is` are the test
 * arrays of the recipe without and with the flags, or NULL. */
static bool is_evaluated(const struct input_history *history, const struct inputs *now,
			 const char *was, const char *is)
{
	const struct inputs *last = input_history_last(history);

	if (was && is && strcmp(was, is) != 0)
		return input_history_find(history, "data.test", now, "data.test");
	if (was && !inputs_have(last, "data.test", NULL)) /* in the training archive */
		for (size_t i = 0; i < now->count; i++)
			if (strcmp(now->files[i].key, "data.test.x") == 0 &&
			    inputs_have(last, "data.train.x", now->files[i].digest))
				return true;
	if (inputs_have(now, "data.test", NULL))
		return input_history_find(history, "data.test", now, "data.test");
	if (inputs_have(now, "data.train", NULL))
		return input_history_find(history, "data.train", now, "data.train");
	return true; /* a script or a generator provides them */
}

const char *split_name(const char *recipe, const char *run, uint64_t step,
		       const struct job_flags *flags)
{
	SCOPED(input_history_release) struct input_history history = { 0 };
	SCOPED(inputs_release) struct inputs named = { 0 }, now = { 0 };
	const struct job_flags none = { 0 };
	SCOPED_FREE char *was = NULL, *is = NULL;
	bool selects;

	if (run)
		input_history_read(&history, run, step ? step : UINT64_MAX, IGNORE_ERROR);
	selects = read_recipe_inputs(history.count ? NULL : &named, &was, recipe, !flags->recipe,
				     &none) ||
		  (run && result_is_validation(run));
	if (history.count == 0) /* without a record, the files that the recipe names must do */
		input_history_add(&history, &named);
	read_recipe_inputs(&now, &is, recipe, !flags->recipe, flags);
	if (input_history_find(&history, "data.train", &now, "data.test"))
		return "training";
	return eval_split(selects && is_evaluated(&history, &now, was, is));
}
