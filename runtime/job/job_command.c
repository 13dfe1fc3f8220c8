/* Rules for recipes with model.command, whose script runs its own training loop. */
#include "runtime/job/job_command.h"

#include <string.h>

#include "lib/base/memory.h"
#include "lib/config/setting.h"
#include "runtime/compress/core/compress.h"
#include "runtime/job/job.h"

#define NOT_FOR_COMMAND "does not apply to a command, "

const char *job_command_refusal(const char *key)
{
	static const char evaluation[] = NOT_FOR_COMMAND
		"because dstrain does not evaluate its model; evaluate in the script";
	static const struct {
		const char *prefix, *why;
	} refusals[] = {
		{ "train.epochs", NOT_FOR_COMMAND "which decides how long to train; set the length "
						  "in the script" },
		{ "train.seconds", NOT_FOR_COMMAND "which decides how long to train; set the limit "
						   "in the script, or use `dstrain stop`" },
		{ "train.batch", NOT_FOR_COMMAND "which loads its own batches; set the batch size "
						 "in the script" },
		{ "train.share",
		  NOT_FOR_COMMAND "which loads its own batches; to divide them by "
				  "speed, use dstrain.attach (see dstrain-script(7))" },
		{ "train.eval_", evaluation },
		{ "train.patience", evaluation },
		{ "checkpoint.", NOT_FOR_COMMAND "which writes its own checkpoints; dstrain saves "
						 "only the final weights" },
		{ "model.", "cannot be combined with a command, which builds its own model; remove "
			    "one of them" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(refusals); i++)
		if (strncmp(key, refusals[i].prefix, strlen(refusals[i].prefix)) == 0)
			return refusals[i].why;
	return NOT_FOR_COMMAND "which has its own data, optimizer and device; set it in the script";
}

void job_command_check(const struct job *job, const struct settings *resolved,
		       struct problems *problems)
{
	const struct sync_strategy *strategy = job_strategy(job);

	if (strategy && strategy->evaluates)
		problems_add(
			problems, settings_find(resolved, "sync.strategy")->value_location,
			"sync.strategy: '%s' compares the losses of several models, which "
			"dstrain cannot compute for a command; choose another strategy, or use "
			"dstrain.attach (see dstrain-script(7))",
			strategy->entry.name);
	if (job->params.steps || !job->compressor.entry)
		return;
	for (size_t i = 0; job_scheme_at(job, i); i++) {
		const struct part *part = job_scheme_at(job, i);
		const struct compressor *scheme = PART_AS(part, struct compressor);
		struct location place;
		const char *key = job_scheme_key(job, i, resolved, &place);

		if (scheme && scheme->planning.needs_steps &&
		    scheme->planning.needs_steps(part->params))
			problems_add(
				problems, place,
				"%s: '%s' adapts to the length of the run, which only the script "
				"knows; set train.steps to its number of optimizer steps",
				key, scheme->entry.name);
	}
}
