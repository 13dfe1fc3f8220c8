/* The kinds of job: one row each. */
#include "runtime/job/job_kind.h"

#include <string.h>

#include "lib/base/memory.h"
#include "lib/config/setting.h"

#define NOT_FOR_COMMAND "does not apply to a script, "

static const char *command_refusal(const char *key)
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
		{ "train.eval_", evaluation },
		{ "train.patience", evaluation },
		{ "checkpoint.", NOT_FOR_COMMAND "which writes its own checkpoints; dstrain saves "
						 "only the final weights" },
		{ "model.", "cannot be combined with a script, which builds its own model; remove "
			    "one of them" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(refusals); i++)
		if (strncmp(key, refusals[i].prefix, strlen(refusals[i].prefix)) == 0)
			return refusals[i].why;
	return NOT_FOR_COMMAND "which has its own data, optimizer and device; set it in the script";
}

static const char *script_refusal(const char *key)
{
	(void)key;
	return "applies only to built-in models, not to an attached script (model.script)";
}

static const char *launch_refusal(const char *key)
{
	(void)key;
	return "applies only to training, not to a launched program (launch.command)";
}

const struct job_kind job_kinds[JOB_KINDS] = {
	[JOB_KIND_BUILTIN] = { .synchronises = true,
			       .divides_batch = true,
			       .model_is_known = true,
			       .has_checkpoints = true },
	[JOB_KIND_SCRIPT] = { .key = "model.script",
			      .refusal = script_refusal,
			      .synchronises = true,
			      .divides_batch = true,
			      .model_is_known = true,
			      .has_checkpoints = true,
			      .runs_python = true },
	[JOB_KIND_COMMAND] = { .key = "model.command",
			       .command_key = "model.command",
			       .directory_key = "model.directory",
			       .refusal = command_refusal,
			       .synchronises = true,
			       .runs_python = true },
	[JOB_KIND_LAUNCH] = { .key = "launch",
			      .command_key = "launch.command",
			      .directory_key = "launch.directory",
			      .refusal = launch_refusal },
};

enum job_kind_id job_kind_of(const struct settings *given)
{
	enum job_kind_id id = JOB_KINDS - 1;

	while (job_kinds[id].key && !settings_has(given, job_kinds[id].key))
		id--;
	return id;
}
