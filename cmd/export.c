/* dstrain export: writes a trained model for other programs. */
#include <stdio.h>

#include "cmd/commands.h"
#include "cmd/trained.h"
#include "lib/base/error.h"
#include "lib/system/file.h"
#include "runtime/infer/export.h"

static int write_model(const struct trained *trained, const struct job *job,
		       const struct flags *flags, struct error *err)
{
	const char *path = flags->output ? flags->output : "model.onnx";

	if (!flags->output && file_exists(path))
		return error_set(err, "'%s' exists; to replace it: -o %s", path, path);
	if (export_file(job, trained->model, path, err) < 0)
		return -1;
	printf("%s\n", path);
	return 0;
}

static int export(const struct flags *flags)
{
	return trained_run_alone(flags, write_model);
}

const struct command export_command = {
	.name = "export",
	.operands = "RUN",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_FILE,
	.flags = FLAG_RECIPE | FLAG_SET | FLAG_EXPORT,
	.summary = "Write a trained model as ONNX, for other programs",
	.details = "RUN is as for `dstrain eval`; the training data are not needed. The input has "
		   "any number of samples, unscaled, as they are in "
		   "the data. A file that ends with .safetensors gets the weights alone, in the "
		   "layout of PyTorch, and those of GPT-2 in that of Hugging Face's transformers.",
	.publishes = true,
	.run = export,
};
