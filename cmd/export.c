/* dstrain export: writes a trained model for other programs. */
#include <stdio.h>

#include "cmd/cli/job_flags.h"
#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "cmd/trained/trained.h"
#include "lib/base/error.h"
#include "lib/base/path.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "runtime/infer/export.h"
#include "runtime/infer/export_folder.h"
#include "runtime/job/job.h"

enum format { FORMAT_FILE, FORMAT_ONNX, FORMAT_SAFETENSORS, FORMAT_TRANSFORMERS, FORMAT_PEFT };
static const char *const formats[] = {
	"file", "onnx", "safetensors", "transformers", "peft", NULL
};

struct export_flags {
	struct trained_flags trained;
	char *output;
	int format; /* enum format */
	int dtype;  /* enum tuned_dtype */
};

static int write_folder(const struct trained *trained, const struct job *job,
			const struct trained_flags *shared, struct error *err)
{
	const struct export_flags *flags = FLAGS_AS(shared, struct export_flags);
	struct export_folder folder = { .path = flags->output,
					.adapters = flags->format == FORMAT_PEFT,
					.dtype = (enum tuned_dtype)flags->dtype };

	stop_install(false); /* an interrupted export removes its temporary folder */
	if (export_folder(&folder, job, trained->model, err) < 0)
		return -1;
	printf("%s\n", folder.path);
	return 0;
}

static int write_file(const struct trained *trained, const struct job *job,
		      const struct trained_flags *shared, struct error *err)
{
	const struct export_flags *flags = FLAGS_AS(shared, struct export_flags);
	const char *usual =
		flags->format == FORMAT_SAFETENSORS ? "model.safetensors" : "model.onnx";
	const char *path = flags->output ? flags->output : usual;
	bool by_name = flags->format == FORMAT_FILE;
	bool safetensors = path_has_suffix(by_name ? path : usual, ".safetensors");

	if (job->model_params.pretrained)
		return error_set(err, "a run with model.pretrained is exported as a folder; pass "
				      "--format transformers -o FOLDER");
	if (!flags->output && file_exists(path))
		return error_set(err, "'%s' already exists; to overwrite it, pass -o %s", path,
				 path);
	if (export_file(job, trained->model, path, safetensors, err) < 0)
		return -1;
	if (by_name && !safetensors && !path_has_suffix(path, ".onnx"))
		log_warn("'%s' is an ONNX file; name it *.onnx, or *.safetensors for weights that "
			 "PyTorch can load, or choose with --format",
			 path);
	printf("%s\n", path);
	return 0;
}

static int export(const struct flags *common)
{
	const struct export_flags *flags = FLAGS_AS(common, struct export_flags);
	bool is_file = flags->format < FORMAT_TRANSFORMERS;

	if (is_file && flags->dtype != TUNED_FLOAT32)
		return output_misuse("--dtype %s needs --format transformers or --format peft",
				     tuned_dtypes[flags->dtype]);
	if (!is_file && !flags->output)
		return output_misuse("--format %s needs -o FOLDER", formats[flags->format]);
	return trained_run(&flags->trained, TRAINED_INFERENCE, is_file ? write_file : write_folder);
}

#define TO(field) offsetof(struct export_flags, field)

static const struct flag export_flag_table[] = {
	{ FLAG_SET(TO(trained.job.set)) },
	{ FLAG_RECIPE(TO(trained.job.recipe)) },
	{ FLAG_HOST(TO(trained.host)) },
	{ { "output", OPT_TEXT, TO(output), "", "output file or folder (default: model.onnx)" },
	  "FILE",
	  'o' },
	{ { "format", OPT_CHOICE, TO(format), "file",
	    "onnx, safetensors, file (by extension), transformers or peft", .choices = formats },
	  "NAME" },
	{ { "dtype", OPT_CHOICE, TO(dtype), "float32",
	    "type of a folder's weights: float32, float16 or bfloat16", .choices = tuned_dtypes },
	  "TYPE" },
	{ { 0 } },
};

static const struct help_item export_examples[] = {
	{ "export runs/iris", "Write model.onnx" },
	{ "export runs/iris -o iris.safetensors", "Export the weights for PyTorch" },
	{ "export chats --format transformers -o tuned", "Export a fine-tuned language model" },
	{ 0 },
};

const struct command export_command = {
	.name = "export",
	.operands = "RUN",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_FILE,
	.flags = export_flag_table,
	.flags_size = sizeof(struct export_flags),
	.summary = "Export a trained model to ONNX, safetensors or Transformers",
	.details = "RUN is a run, a checkpoint or a safetensors file, as for `dstrain eval`. The "
		   "training data is not needed. The ONNX model takes a batch of any size, with "
		   "unscaled features as they appear in the data.\n"
		   "An output file ending in .safetensors contains only the weights, in PyTorch's "
		   "layout (for GPT-2, the Hugging Face Transformers layout).\n"
		   "A run with model.pretrained is exported as a folder: the whole model with "
		   "--format transformers, or only its LoRA adapters with --format peft.",
	.examples = export_examples,
	.manual = "dstrain-results",
	.publishes = true,
	.run = export,
};
