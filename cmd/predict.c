/* dstrain predict: a trained model's answers for new samples, on this machine. */
#include "runtime/infer/predict.h"
#include "cmd/cli/job_flags.h"
#include "lib/base/shell.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/commands.h"
#include "cmd/trained.h"
#include "lib/base/error.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

struct predict_flags {
	struct trained_flags trained;
	bool probabilities, keep, raw, skip_bad;
};

/* Why writing ended; 0: it has not. */
struct output {
	int failure;
	bool terminal; /* writes through stdout, which masks control characters */
};

static bool print_lines(void *arg, const char *text, size_t length)
{
	struct output *output = arg;

	if (output->terminal ? fwrite(text, 1, length, stdout) == length
			     : file_write_all(STDOUT_FILENO, text, length) == 0)
		return true;
	output->failure = errno;
	return false;
}

static int print_predictions(const struct trained *trained, const struct job *job,
			     const struct trained_flags *shared, struct error *err)
{
	const struct predict_flags *flags = FLAGS_AS(shared, struct predict_flags);
	struct output output = { .terminal = isatty(STDOUT_FILENO) };
	struct error ignored;
	uint64_t bytes;
	struct predict predict = { .path = flags->trained.common.operand_count > 1
						   ? flags->trained.common.operands[1]
						   : "-",
				   .json = flags->trained.common.json,
				   .probabilities = flags->probabilities,
				   .keep = flags->keep,
				   .raw = flags->raw,
				   .skips = flags->skip_bad,
				   .say = print_lines,
				   .arg = &output };

	if (predict_file(&predict, job, trained->model, err) < 0)
		return -1;
	if (output.failure && output.failure != EPIPE)
		return error_set(err, "cannot write to standard output: %s",
				 strerror(output.failure));
	if (predict.labelled && file_size(&bytes, predict.path, &ignored) == 0)
		log_info("the file has labels, too: `dstrain eval %s --data %s` compares them",
			 shell_path(flags->trained.common.operands[0]).text,
			 shell_path(predict.path).text);
	return 0;
}

static int predict(const struct flags *common)
{
	return trained_run_alone(FLAGS_AS(common, struct trained_flags), print_predictions);
}

#define TO(field) offsetof(struct predict_flags, field)

static const struct flag predict_flag_table[] = {
	{ FLAG_SET(TO(trained.job.set)) },
	{ FLAG_RECIPE(TO(trained.job.recipe)) },
	{ { "probabilities", OPT_BOOL, TO(probabilities), "no",
	    "print the probability of every class" } },
	{ { "keep", OPT_BOOL, TO(keep), "no", "print the columns of the samples, too" } },
	{ { "raw", OPT_BOOL, TO(raw), "no", "do not escape CSV cells that look like formulas" } },
	{ { "skip-bad", OPT_BOOL, TO(skip_bad), "no",
	    "print an empty answer for an invalid record, and go on" } },
	{ FLAG_JSON },
	{ { 0 } },
};

const struct command predict_command = {
	.name = "predict",
	.operands = "RUN [FILE]",
	.least = 1,
	.most = 2,
	.operand_kind = OPERAND_FILE,
	.flags = predict_flag_table,
	.flags_size = sizeof(struct predict_flags),
	.summary = "Print a trained model's predictions for new samples",
	.details = "RUN is as for `dstrain eval`; the training data are not needed. FILE has new "
		   "samples in the format of the training data, with or without labels; a table's "
		   "columns may be in any order. Without FILE, samples come from standard input, "
		   "and are answered as they come. Prints CSV, or JSON lines with --json. "
		   "In CSV, an apostrophe precedes cells that a spreadsheet would evaluate as "
		   "formulas, unless --raw is given.",
	.run = predict,
};
