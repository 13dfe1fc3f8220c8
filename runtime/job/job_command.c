/* Rules for recipes with model.command, whose script runs its own training loop. */
#include "runtime/job/job_command.h"

#include <string.h>

#include "lib/base/memory.h"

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
