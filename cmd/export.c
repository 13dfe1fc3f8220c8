/* dstrain export: writes a trained model for other programs. */
#include <stdio.h>

#include "cmd/cli/job_flags.h"
#include "cmd/commands.h"
#include "cmd/trained.h"
#include "lib/base/error.h"
#include "lib/system/file.h"
#include "runtime/infer/export.h"

struct export_flags {
	struct trained_flags trained;
	char *output;
};

static int write_model(const struct trained *trained, const struct job *job,
		       const struct trained_flags *shared, struct error *err)
{
	const struct export_flags *flags = FLAGS_AS(shared, struct export_flags);
	const char *path = flags->output ? flags->output : "model.onnx";

	if (!flags->output && file_exists(path))
		return error_set(err, "'%s' exists; to replace it: -o %s", path, path);
	if (export_file(job, trained->model, path, err) < 0)
		return -1;
	printf("%s\n", path);
	return 0;
}

static int export(const struct flags *common)
{
	return trained_run_alone(FLAGS_AS(common, struct trained_flags), write_model);
}

#define TO(field) offsetof(struct export_flags, field)

static const struct flag export_flag_table[] = {
	{ FLAG_SET(TO(trained.job.set)) },
	{ FLAG_RECIPE(TO(trained.job.recipe)) },
	{ { "output", OPT_TEXT, TO(output), "", "file to write; default: model.onnx" },
	  "FILE",
	  'o' },
	{ { 0 } },
};

const struct command export_command = {
	.name = "export",
	.operands = "RUN",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_FILE,
	.flags = export_flag_table,
	.flags_size = sizeof(struct export_flags),
	.summary = "Write a trained model as ONNX, for other programs",
	.details = "RUN is as for `dstrain eval`; the training data are not needed. The input has "
		   "any number of samples, unscaled, as they are in "
		   "the data. A file that ends with .safetensors gets the weights alone, in the "
		   "layout of PyTorch, and those of GPT-2 in that of Hugging Face's transformers.",
	.publishes = true,
	.run = export,
};
