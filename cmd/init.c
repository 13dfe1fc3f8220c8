/* dstrain init: writes a recipe for a data file. */
#include <ctype.h>
#include <dirent.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/check/chat_preview.h"
#include "cmd/cli/job_flags.h"
#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "cmd/init/draft.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_load_model.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/data/chat.h"
#include "runtime/model/model.h"

struct init_flags {
	struct flags common;
	char *label, *model, *output;
	struct opt_texts set;
	bool force;
};

/* Paths and texts of one command. */
struct init {
	const struct init_flags *flags;
	char *data, *name, *recipe; /* file, run, file to write ("-": standard output) */
	struct draft draft;
	struct dataset train;
	struct dataset whole; /* shallow copy of `train`, with the estimated count of all samples */
	char *text;
	struct buf preview;	/* of a conversation */
	struct opt_texts files; /* of the training samples */
};

/* Endings of data files that a directory may have. */
static bool looks_like_data(const char *name)
{
	static const char *const patterns[] = { "*.csv",     "*.tsv",	  "*.data",    "*.npy",
						"*.npz",     "*.svm",	  "*.libsvm",  "*.csv.gz",
						"*.tsv.gz",  "*.data.gz", "*.csv.zst", "*.tsv.zst",
						"*.parquet", "*.feather", "*.arrow",   NULL };

	return name[0] != '.' && path_matches(name, patterns, 0) && !strstr(name, "test");
}

/* The only data file of the working directory. *data stays NULL if there is none. */
static int find_only(char **data, struct error *err)
{
	SCOPED_DIR DIR *dir = opendir(".");
	struct dirent *entry;

	while (dir && (entry = readdir(dir))) {
		if (!looks_like_data(entry->d_name))
			continue;
		if (*data)
			return error_set(err,
					 "this directory has several data files, such as '%s' "
					 "and '%s'; choose one with `dstrain init FILE`",
					 *data, entry->d_name);
		*data = xstrdup(entry->d_name);
	}
	return 0;
}

/* "dir/my data (1).csv.gz" gives "my-data-1", which is safe in shells. */
static char *name_run(const char *path)
{
	const char *file = path_base(path);
	SCOPED_FREE char *name = xstrndup(file, draft_stem(file));
	size_t length = 0;

	for (const char *c = name; *c; c++) {
		bool safe =
			isalnum((unsigned char)*c) || strchr("._", *c) || (unsigned char)*c >= 0x80;

		if (safe && (length || *c != '.'))
			name[length++] = *c;
		else if (length && name[length - 1] != '-')
			name[length++] = '-';
	}
	length -= length && name[length - 1] == '-';
	name[length] = '\0';
	return xstrdup(length ? name : "data");
}

/* True if the name of a recipe file can serve as that of its runs. */
static bool is_distinctive(const char *recipe)
{
	static const char *const generic[] = { "recipe", "config", "dstrain", "train",
					       "run",	 "job",	   NULL };
	SCOPED_FREE char *name = name_run(recipe);

	if (path_matches(name, generic, 0))
		return false;
	return path_has_suffix(recipe, ".yaml") || path_has_suffix(recipe, ".yml");
}

static char *name_data(const struct init *init)
{
	const struct flags *line = &init->flags->common;
	SCOPED_FREE char *stem = line->operand_count
					 ? draft_shards_stem(line->operands, line->operand_count)
					 : xstrdup(init->data);

	return name_run(stem);
}

static void draft_synthetic(struct init *init)
{
	struct buf *out = &init->draft.data;

	init->draft.format = "synthetic";
	draft_add(out, "random data; for real data: dstrain init FILE", "  format: synthetic");
	draft_add(out, NULL, "  samples: 10000");
	draft_add(out, NULL, "  classes: 4");
}

/* Starts the draft again. `alone`: ignore test files. */
static int begin_draft(struct init *init, bool alone, struct error *err)
{
	struct draft *draft = &init->draft;

	draft_release(draft);
	*draft = (struct draft){ .path = init->data,
				 .operands = init->flags->common.operands,
				 .operand_count = init->flags->common.operand_count,
				 .label = init->flags->label,
				 .recipe = init->recipe,
				 .force = init->flags->force,
				 .absolute = init->recipe && strchr(init->recipe, '/') };
	if (draft_read_flags(draft, &init->flags->set, err) < 0)
		return -1;
	draft->alone = alone || settings_has(&draft->given, "data.test") ||
		       draft_given(draft, "data.test_share");
	return 0;
}

/* Writes the section `data` and reads the samples. A test file may be of another kind, such as one
 * without labels: then part of the samples is held out instead. */
static int draft_samples(struct init *init, struct error *err)
{
	struct draft *draft = &init->draft;

	if (begin_draft(init, false, err) < 0)
		return -1;
	if (init->flags->model)
		return draft_pretrained(draft, init->flags->model, &init->train, err);
	if (!init->data)
		draft_synthetic(init);
	else if (draft_data(draft, err) < 0)
		return -1;
	if (draft->estimate)
		init->train = *draft->estimate;
	if (draft->estimate || draft_read_samples(draft, &init->train, err) == 0)
		return 0;
	if (!draft->test || !draft->alone)
		return -1;
	log_warn("not using the test file: %s", err->text);
	if (begin_draft(init, true, err) < 0 || draft_data(draft, err) < 0)
		return -1;
	return draft_read_samples(draft, &init->train, err);
}

static bool is_characters(const struct draft *draft)
{
	return strcmp(draft->format, "text") == 0 && !draft_given(draft, "data.unit");
}

/* Returns a line such as "classification, 3 classes, 120 training samples, 4 features". */
static char *describe_samples(const struct draft *draft, const struct dataset *train)
{
	const char *about = draft->scale > 0 ? "about " : "";
	size_t features = shape_count(&train->shape);
	struct buf text = { 0 };
	char shape[SHAPE_TEXT];

	if (train->vocabulary)
		return xasprintf("%slanguage model, vocabulary %zu, %s%zu training sequences",
				 is_characters(draft) ? "character-level " : "", train->vocabulary,
				 about, train->count);
	if (train->classes)
		buf_addf(&text, "classification, %zu classes", train->classes);
	else
		buf_addf(&text, "regression");
	buf_addf(&text, ", %s%zu training sample%s", about, train->count,
		 train->count == 1 ? "" : "s");
	if (train->shape.rank > 1)
		buf_addf(&text, " of shape %s", shape_show(shape, &train->shape));
	else
		buf_addf(&text, ", %zu feature%s", features, features == 1 ? "" : "s");
	return buf_take(&text);
}

/* Prefers the files of the loaded recipe, which --set may change. That of a script has none. */
static void list_files(struct init *init, const struct settings *recipe)
{
	static const char *const keys[] = { "data.train", "data.train.images", "data.train.x" };
	struct opt_texts files = init->draft.shards;
	SCOPED_FREE char *here = path_absolute("");

	if (init->data && !files.count)
		files = (struct opt_texts){ &init->data, 1 };
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		const struct setting *setting = settings_find(recipe, keys[i]);

		if (setting && setting->count)
			files = (struct opt_texts){ setting->values, setting->count };
	}
	for (size_t i = 0; i < files.count; i++) {
		bool inside = strncmp(files.values[i], here, strlen(here)) == 0;

		opt_texts_add(&init->files, files.values[i] + (inside ? strlen(here) : 0));
	}
}

/* Checks the recipe as `dstrain run` will. */
static int check_text(struct init *init, struct error *err)
{
	struct job_flags none = { 0 };
	SCOPED(job_load_release) struct job_load load = { 0 };
	SCOPED_JSON struct json *report = NULL;
	size_t *batch = &load.job.params.batch;
	struct model *model;

	if (job_load_text(&load, init->text, init->recipe, &none) < 0)
		return draft_problem(&load, err);
	list_files(init, &load.resolved);
	if (init->draft.script)
		return 0;
	if (*batch > init->train.count && *batch <= init->whole.count)
		*batch = init->train.count; /* only the sample is too small */
	model = job_load_model(&load, &init->train, 1);
	if (!model)
		return draft_problem(&load, err);
	model_free(model);
	if (!chat_is_format(&load.job.data))
		return 0;
	report = chat_report(&load.job.data, load.job.params.seed, err);
	if (report)
		chat_preview(report, &init->train, &init->preview);
	return report ? 0 : -1;
}

static void print_files(const struct opt_texts *files, FILE *out)
{
	enum { SHOWN = 10 };
	SCOPED_BUF struct buf list = { 0 };

	for (size_t i = 0; i < files->count && i < SHOWN; i++)
		buf_addf(&list, "%s%s", i ? ", " : "", files->values[i]);
	if (files->count > SHOWN)
		buf_addf(&list, " and %zu more (--json lists all)", files->count - SHOWN);
	if (files->count)
		output_lines(out, "training data: %s\n", list.data);
}

static void print_choices(const struct init *init, FILE *out)
{
	const struct draft *draft = &init->draft;

	if (draft->classes.length)
		output_lines(out, "classes: %s\n", draft->classes.data);
	fputs(buf_text(&draft->columns), out);
	if (draft->unused.length)
		output_lines(out, "fields left out: %s\n", draft->unused.data);
	if (draft->script)
		output_lines(out, "wrote %s/: a TRL script and a copy of the data, because %s\n",
			     draft->script, draft->script_reason);
	print_files(&init->files, out);
	if (draft->test)
		output_lines(out, "evaluation data: %s (%s)\n", draft->test,
			     draft->test_reason ? draft->test_reason
			     : strcmp(draft->test, draft->path) == 0
				     ? "the arrays named in data.test"
				     : "found next to the training file");
}

static void print_result(const struct init *init, const char *samples)
{
	const struct draft *draft = &init->draft;

	output_lines(stdout, "wrote %s: %s\n", init->recipe, samples);
	if (draft->scale > 0)
		output_lines(
			stdout,
			"read a sample of the data (%.2g%%); `dstrain run` will check the rest\n",
			fmin(100 / draft->scale, 99));
	print_choices(init, stdout);
	if (draft->target)
		output_lines(stdout, "label column: %s (%s)%s\n", draft->target, draft->reason,
			     draft->candidates ? "; change it with --label COLUMN" : "");
	for (size_t i = 0, count = json_size(draft->candidates); i < count; i++)
		printf("%s%s%s",
		       i ? ", " : "other candidates: ", json_text(json_at(draft->candidates, i)),
		       i + 1 == count ? "\n" : "");
	printf("%snext: dstrain run %s\n", buf_text(&init->preview), shell_path(init->recipe).text);
	if (draft->script)
		printf("result: %s/adapter, or outputs/adapter in the run directory if the hosts "
		       "are remote\n",
		       draft->script);
	else if (init->flags->model)
		printf("then: dstrain export %s --format transformers -o tuned\n",
		       shell_path(init->name).text);
	else if (strcmp(draft->format, "images") == 0)
		printf("then: dstrain predict %s NEW_IMAGES/\n", shell_path(init->name).text);
	else if (init->data && !init->train.vocabulary)
		printf("then: dstrain predict %s NEW_DATA.%s\n", shell_path(init->name).text,
		       draft->format);
}

static void init_print_json(const struct init *init)
{
	SCOPED_JSON struct json *result = json_object_new();

	json_add_text(result, "recipe", init->recipe);
	json_add_text(result, "format", init->draft.format);
	json_add_text(result, "label", init->draft.target);
	json_add_count(result, "samples", init->whole.count);
	json_add_count(result, "classes", init->train.classes);
	json_add_bool(result, "sampled", init->draft.scale > 0);
	json_add(result, "omitted",
		 init->draft.omitted ? json_clone(init->draft.omitted) : json_array_new());
	json_add(result, "candidates",
		 init->draft.candidates ? json_clone(init->draft.candidates) : json_array_new());
	json_add_text(result, "script", init->draft.script);
	json_add_texts(result, "train", init->files.values, init->files.count);
	output_json(result);
}

static int write_recipe(struct init *init, struct error *err)
{
	const struct init_flags *flags = init->flags;
	bool prints = strcmp(init->recipe, "-") == 0;
	SCOPED_FREE char *samples = NULL;

	if (draft_samples(init, err) < 0)
		return -1;
	init->whole = init->train;
	if (init->draft.scale > 0 && !init->draft.estimate)
		init->whole.count = (size_t)((double)init->train.count * init->draft.scale);
	if (!flags->model)
		draft_training(&init->draft, &init->whole);
	log_warn_lines(init->draft.notes.data, LOG_ONCE);
	samples = flags->model
			  ? xasprintf("LoRA fine-tuning of %s, %zu training sample%s", flags->model,
				      init->whole.count, init->whole.count == 1 ? "" : "s")
			  : describe_samples(&init->draft, &init->whole);
	init->text = draft_text(&init->draft, init->name, samples);
	if (draft_override(&init->draft, &init->text, err) < 0 || check_text(init, err) < 0)
		return -1;
	if (prints && flags->common.json)
		return error_set(
			err,
			"cannot combine --json with --output -: both write to standard output");
	if (prints)
		fputs(init->text, stdout);
	else if (file_save(init->recipe, init->text, strlen(init->text), err) < 0)
		return -1;
	if (flags->common.json)
		init_print_json(init);
	else if (!flags->common.quiet && !prints)
		print_result(init, samples);
	else if (!flags->common.quiet)
		print_choices(init, stderr);
	return 0;
}

/* True if an error suggests a recipe key, although there is no recipe to edit yet. */
static bool names_key(const char *message)
{
	const char *remedy = strstr(message, "; ");

	return remedy && strstr(remedy, " data.") && !strstr(message, "--");
}

static int init_main(const struct flags *common)
{
	const struct init_flags *flags = FLAGS_AS(common, struct init_flags);
	struct init init = { .flags = flags };
	struct error err;
	int status = begin_draft(&init, false, &err);
	const char *train = draft_given(&init.draft, "data.train");
	const char *name = draft_given(&init.draft, "name");

	if (flags->common.operand_count || train)
		init.data =
			xstrdup(flags->common.operand_count ? flags->common.operands[0] : train);
	else if (status == 0)
		status = find_only(&init.data, &err);
	if (!name && flags->output && is_distinctive(flags->output))
		init.name = name_run(flags->output);
	else
		init.name = name ? xstrdup(name) : init.data ? name_data(&init) : xstrdup("first");
	init.recipe = flags->output ? xstrdup(flags->output) : xasprintf("%s.yaml", init.name);
	if (status == 0 && !flags->force && file_exists(init.recipe))
		status = error_set(&err,
				   "'%s' already exists; use --force to overwrite it, or --output "
				   "to choose another name",
				   init.recipe);
	if (status == 0)
		status = write_recipe(&init, &err);
	if (status < 0 && init.draft.script_is_new)
		draft_script_remove(&init.draft);
	if (status < 0)
		log_error("%s%s", err.text,
			  names_key(err.text) ? " (with init, use --set KEY=VALUE)" : "");
	draft_release(&init.draft);
	dataset_release(&init.train);
	buf_release(&init.preview);
	opt_texts_release(&init.files);
	free(init.text);
	free(init.recipe);
	free(init.name);
	free(init.data);
	return status < 0 ? EXIT_FAILED : EXIT_DONE;
}

#define TO(field) offsetof(struct init_flags, field)

static const struct flag init_flag_table[] = {
	{ { "label", OPT_TEXT, TO(label), "",
	    "column to predict, by name or 1-based number; for .npy and IDX data, the label file; "
	    "for .npz, the array (default: detected)" },
	  "COLUMN" },
	{ { "model", OPT_TEXT, TO(model), "",
	    "language model to fine-tune on chats, questions and answers, preference pairs or "
	    "text: a folder, or a name on the Hugging Face hub" },
	  "NAME" },
	{ { "output", OPT_TEXT, TO(output), "",
	    "output file, or - for standard output (default: named after the data file)" },
	  "FILE",
	  'o' },
	{ { "force", OPT_BOOL, TO(force), "no", "overwrite an existing file" } },
	{ { "set", OPT_TEXT, TO(set), "",
	    "set a recipe key before the data is read; can be repeated" },
	  "KEY=VALUE",
	  .repeat = FLAG_LIST,
	  .completion = OPERAND_KEY },
	{ FLAG_SYNC(TO(set)) },
	{ FLAG_COMPRESS(TO(set)) },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item init_examples[] = {
	{ "init iris.csv", "Write iris.yaml for a table" },
	{ "init data/", "Write data.yaml for a folder of shards" },
	{ "init houses.csv --label price -o houses.yaml",
	  "Choose the label column and the output file" },
	{ "init chats.jsonl --model HuggingFaceTB/SmolLM2-135M-Instruct",
	  "Fine-tune a language model" },
	{ "init sales.csv --set data.decimal=comma", "Override a detected setting" },
	{ 0 },
};

const struct command init_command = {
	.name = "init",
	.operands = "[FILE...]",
	.most = SIZE_MAX,
	.operand_kind = OPERAND_FILE,
	.flags = init_flag_table,
	.flags_size = sizeof(struct init_flags),
	.summary = "Write a recipe for a data file",
	.details =
		"Detects the data format, the label column and the task (classification or "
		"regression), then chooses a suitable model. Comments in the recipe explain the "
		"settings you may want to change.\n"
		"FILE can also be a folder, a pattern or several shards; names such as train and "
		"test select the splits. Without FILE, uses the only data file in the current "
		"directory, or synthetic "
		"data if there is none.",
	.examples = init_examples,
	.manual = "dstrain-init",
	.publishes = true,
	.run = init_main,
};
