/* dstrain predict: prints a trained model's predictions for new samples, on this machine. */
#include "runtime/infer/predict.h"
#include "cmd/cli/job_flags.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "cmd/recipe/file_pattern.h"
#include "cmd/trained/trained.h"
#include "lib/base/error.h"
#include "lib/base/path.h"
#include "lib/system/divert.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "lib/system/log.h"
#include "runtime/data/text/arrow_file.h"

struct predict_flags {
	struct trained_flags trained;
	char *output;
	bool probabilities, keep, raw, skip_bad;
};

struct output {
	int failure;   /* why writing ended; 0: it has not */
	bool terminal; /* writes through stdout, which masks control characters */
	bool csv;
	size_t records; /* written so far, including the CSV header */
};

/* A line break in a quoted CSV cell does not end a record. */
static size_t count_records(const char *text, size_t length, bool csv)
{
	size_t count = 0;
	bool quoted = false;

	for (size_t i = 0; i < length; i++) {
		quoted ^= csv && text[i] == '"';
		count += !quoted && text[i] == '\n';
	}
	return count;
}

/* False for standard output, links, devices and pipes, which are written directly. */
static bool is_replaced(const char *path)
{
	struct stat old;

	return path && strcmp(path, "-") != 0 && (lstat(path, &old) < 0 || S_ISREG(old.st_mode));
}

/* Appends the state of the output to an error. Always returns -1. */
static int explain_output(const struct output *output, const char *path, struct error *err)
{
	size_t rows = output->records - output->csv;

	if (is_replaced(path))
		return error_append(err, "; '%s' was not written", path);
	return error_append(err, "; the output is incomplete (%zu row%s written)", rows,
			    rows == 1 ? "" : "s");
}

static bool print_lines(void *arg, const char *text, size_t length)
{
	struct output *output = arg;
	bool written;

	divert_end();
	written = output->terminal ? fwrite(text, 1, length, stdout) == length
				   : file_write_all(STDOUT_FILENO, text, length) == 0;
	if (!written)
		output->failure = errno;
	output->records += count_records(text, length, output->csv);
	divert_begin();
	return written;
}

static int predict_paths(const struct trained *trained, const struct job *job,
			 const struct predict_flags *flags, const struct opt_texts *paths,
			 struct error *err)
{
	static const char *const json[] = { ".json", ".jsonl", ".ndjson", NULL };
	const struct flags *common = &flags->trained.common;
	bool named_json = flags->output && path_has_extension(flags->output, json);
	struct output output = { .terminal = isatty(STDOUT_FILENO),
				 .csv = !common->json && !named_json };
	uint64_t bytes;
	struct predict predict = { .paths = paths->values,
				   .path_count = paths->count,
				   .json = !output.csv,
				   .probabilities = flags->probabilities,
				   .keep = flags->keep,
				   .raw = flags->raw,
				   .skips = flags->skip_bad,
				   .emit = print_lines,
				   .arg = &output };
	int status;

	divert_begin();
	status = predict_file(&predict, job, trained->model, err);
	divert_end();
	if (status < 0)
		return output.records ? explain_output(&output, flags->output, err) : -1;
	if (output.failure && output.failure != EPIPE)
		return error_set(err, "cannot write to standard output: %s",
				 strerror(output.failure));
	if (predict.labelled && common->operand_count == 2 &&
	    file_size(&bytes, paths->values[0], IGNORE_ERROR) == 0)
		log_info("the file also has labels; to score the predictions, run `dstrain eval %s "
			 "--data %s%s%s`",
			 shell_path(flags->trained.common.operands[0]).text,
			 shell_path(common->operands[1]).text,
			 flags->trained.host ? " --host " : "",
			 flags->trained.host ? shell_path(flags->trained.host).text : "");
	return 0;
}

static int check_output(const char *path, const struct opt_texts *inputs, struct error *err)
{
	for (size_t i = 0; i < inputs->count; i++)
		if (folder_same_file(inputs->values[i], path))
			return error_set(err, "-o: '%s' is an input; choose another file", path);
	return 0;
}

/* Replaces a regular file only on success. Writes through links, and to devices and pipes. */
static int predict_to_file(const struct trained *trained, const struct job *job,
			   const struct predict_flags *flags, const struct opt_texts *paths,
			   struct error *err)
{
	const char *path = flags->output;
	struct stat old;
	bool replaces = is_replaced(path);
	SCOPED_FREE char *written = xasprintf("%s%s", path, replaces ? FILE_TEMPORARY : "");
	int fd = open(written, O_WRONLY | O_CREAT | O_TRUNC, 0600), status;

	if (fd < 0 || dup2(fd, STDOUT_FILENO) < 0)
		return error_set(err, "cannot write '%s': %s", path, strerror(errno));
	close(fd);
	status = predict_paths(trained, job, flags, paths, err);
	if (!replaces)
		return status;
	fchmod(STDOUT_FILENO, stat(path, &old) == 0 ? old.st_mode & 0777 : file_user_mode(0666));
	if (status == 0 && rename(written, path) < 0)
		status = error_set(err, "cannot write '%s': %s", path, strerror(errno));
	if (status < 0)
		unlink(written);
	return status;
}

static int print_predictions(const struct trained *trained, const struct job *job,
			     const struct trained_flags *shared, struct error *err)
{
	struct file_pattern_rules rules = file_pattern_rules(job);
	SCOPED(opt_texts_release) struct opt_texts paths = { 0 };
	const struct predict_flags *flags = FLAGS_AS(shared, struct predict_flags);

	rules.natural = true;
	for (size_t i = 1; i < shared->common.operand_count; i++)
		opt_texts_add(&paths, shared->common.operands[i]);
	if (paths.count == 0)
		opt_texts_add(&paths, "-");
	if (file_pattern_expand(&paths, &rules, err) < 0 ||
	    (flags->output && check_output(flags->output, &paths, err) < 0) ||
	    arrow_file_convert(&paths, ARROW_TABLE, err) < 0)
		return -1;
	if (flags->output && strcmp(flags->output, "-") != 0)
		return predict_to_file(trained, job, flags, &paths, err);
	return predict_paths(trained, job, flags, &paths, err);
}

static int predict(const struct flags *common)
{
	static const char *const unsupported[] = {
		".tsv",	 ".tab",  ".parquet", ".pq",	 ".arrow", ".feather", ".ipc",	".orc",
		".avro", ".xlsx", ".xls",     ".ods",	 ".npy",   ".npz",     ".pt",	".pkl",
		".h5",	 ".hdf5", ".db",      ".sqlite", ".xml",   ".html",    ".yaml", ".gz",
		".zst",	 ".bz2",  ".xz",      ".zip",	 NULL
	};
	const char *output = FLAGS_AS(common, struct predict_flags)->output;

	if (output && path_has_extension(output, unsupported))
		return output_misuse(
			"-o: cannot write %s files; use .csv, or .jsonl for JSON Lines",
			strrchr(output, '.'));
	return trained_run(FLAGS_AS(common, struct trained_flags), TRAINED_INFERENCE,
			   print_predictions);
}

#define TO(field) offsetof(struct predict_flags, field)

static const struct flag predict_flag_table[] = {
	{ FLAG_SET(TO(trained.job.set)) },
	{ FLAG_RECIPE(TO(trained.job.recipe)) },
	{ FLAG_HOST(TO(trained.host)) },
	{ { "output", OPT_TEXT, TO(output), "", "write the predictions to a file" }, "FILE", 'o' },
	{ { "probabilities", OPT_BOOL, TO(probabilities), "no",
	    "print the probability of every class" } },
	{ { "keep", OPT_BOOL, TO(keep), "no", "also print the input columns" } },
	{ { "raw", OPT_BOOL, TO(raw), "no", "do not escape CSV cells that look like formulas" } },
	{ { "skip-bad", OPT_BOOL, TO(skip_bad), "no",
	    "print an empty prediction for an invalid record instead of failing" } },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item predict_examples[] = {
	{ "predict runs/iris new.csv -o labels.csv", "Predict a label for each row" },
	{ "predict runs/iris new.csv --keep --probabilities",
	  "Include the input columns and class probabilities" },
	{ 0 },
};

const struct command predict_command = {
	.name = "predict",
	.operands = "RUN [FILE...]",
	.least = 1,
	.most = SIZE_MAX,
	.operand_kind = OPERAND_FILE,
	.flags = predict_flag_table,
	.flags_size = sizeof(struct predict_flags),
	.summary = "Predict labels for new samples with a trained model",
	.details =
		"RUN is a run, a checkpoint or a safetensors file, as for `dstrain eval`. The "
		"training data is not needed. FILE has the same format as the training data; "
		"labels are optional, and columns can be in any order. It can also be a folder or "
		"a pattern of shards. Without FILE, reads "
		"standard input and prints each prediction immediately.\n"
		"Prints CSV, or JSON lines with --json. CSV cells that a spreadsheet would "
		"treat as formulas are prefixed with an apostrophe unless you pass --raw.",
	.examples = predict_examples,
	.manual = "dstrain-results",
	.run = predict,
};
