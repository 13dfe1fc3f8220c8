/* dstrain check: reports all problems of a recipe, or prints it with every default. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "cmd/check/chat_preview.h"
#include "cmd/check/duration.h"
#include "cmd/check/layers.h"
#include "cmd/cli/job_flags.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/commands.h"
#include "cmd/internal/census.h"
#include "cmd/recipe/advice.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_load_model.h"
#include "cmd/recipe/job_mesh.h"
#include "cmd/train/attempt/train_privacy.h"
#include "cmd/train/inputs/train_memory.h"
#include "cmd/train/plan/train_layout.h"
#include "cmd/train/plan/train_plan.h"
#include "cmd/train/state/train.h"
#include "cmd/train/train_setup.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "lib/hosts/hosts_load.h"
#include "lib/system/log.h"
#include "runtime/data/chat.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/core/notes.h"
#include "runtime/gpu/device.h"
#include "runtime/gpu/gpu_probe.h"
#include "runtime/job/class_weights.h"
#include "runtime/job/job_parallel.h"
#include "runtime/job/job_privacy.h"

struct check_flags {
	struct flags common;
	struct job_flags job;
	bool print;
};

/* Findings about the samples of a language model; zeroed for other data. */
struct samples {
	struct json *report; /* only of conversations, like `text` */
	struct buf text;
	struct json *estimate;
};

static void check_add_value(struct json *to, const char *key, const char *text)
{
	uint64_t count;
	double real;

	if (text[0] == '0' && isalnum((unsigned char)text[1])) /* a name such as 007 */
		json_add_text(to, key, text);
	else if (units_count(&count, text, IGNORE_ERROR) == 0 && count <= INT64_MAX)
		json_add_count(to, key, count);
	else if (units_real(&real, text, IGNORE_ERROR) == 0)
		json_add_real(to, key, real);
	else
		json_add_text(to, key, text);
}

static void add_setting(struct json *to, const char *key, const struct setting *setting)
{
	if (setting->kind == SETTING_LIST) {
		struct json *list = json_add_array(to, key);

		for (size_t i = 0; i < setting->count; i++)
			check_add_value(list, NULL, setting->values[i]);
	} else if (setting->boolean) {
		json_add_bool(to, key, setting->truth);
	} else if (setting->kind == SETTING_SCALAR) {
		check_add_value(to, key, setting->values[0]);
	}
}

/* True if `name` is the index of the list's next item. */
static bool is_next(const struct json *list, const char *name)
{
	SCOPED_FREE char *next = xasprintf("%zu", json_size(list));

	return strcmp(name, next) == 0;
}

/* Settings below `prefix` ("" or "train.") as nested objects, numbered ones as a list. */
static struct json *nested(const struct settings *settings, const char *prefix)
{
	struct json *json = NULL;
	size_t skip = strlen(prefix);

	for (size_t i = 0; i < settings->count; i++) {
		const char *key = settings->entries[i].key;
		SCOPED_FREE char *name = NULL, *inner = NULL;
		bool numbered;

		if (strncmp(key, prefix, skip) != 0)
			continue;
		name = xstrndup(key + skip, strcspn(key + skip, "."));
		inner = xasprintf("%s%s.", prefix, name);
		numbered = name[strspn(name, "0123456789")] == '\0';
		if (!json)
			json = numbered ? json_array_new() : json_object_new();
		if (!strchr(key + skip, '.'))
			add_setting(json, numbered ? NULL : name, &settings->entries[i]);
		else if (numbered ? is_next(json, name) : !json_get(json, name))
			json_add(json, numbered ? NULL : name, nested(settings, inner));
	}
	return json;
}

static void check_print_json(const struct job_load *load, const struct model *model, size_t ranks,
			     const struct samples *samples)
{
	SCOPED_JSON struct json *result = json_object_new();

	json_add_bool(result, "valid", load->problems.count == 0);
	if (load->problems.count) {
		json_add(result, "problems", output_lines_json(buf_text(&load->problems.text)));
	} else {
		json_add(result, "recipe", nested(&load->resolved, ""));
		if (model)
			json_add(result, "model", layers_json(load, model, ranks));
		if (samples->report)
			json_add(result, "data", json_clone(samples->report));
		if (samples->estimate)
			json_add(result, "estimate", json_clone(samples->estimate));
	}
	output_json(result);
}

/* Other hosts have GPUs of their own, which `hosts check` lists. */
static void print_gpus(const struct job *job)
{
	const struct gpu_list *list;
	struct error reason;

	if (!job->device.entry || !PART_AS(&job->device, struct device)->has_gpus)
		return;
	list = gpu_probe_list(&reason);
	if (list->count)
		printf("device '%s': this machine has %zu GPU%s (%s)\n", job->device.entry->name,
		       list->count, list->count == 1 ? "" : "s", list->name);
	else
		output_lines(stdout, "device '%s': this machine has no GPU: %s\n",
			     job->device.entry->name, reason.text);
}

static void check_print_layout(const struct train *train)
{
	SCOPED_FREE char *layout = train_layout_describe(train);

	if (layout)
		printf("layout: %s%s\n", layout,
		       train->plan.source == NETWORK_PROBE
			       ? "; a run measures the hosts, and may choose another"
			       : "");
}

/* Shows the loss of a run without failures. Data on the hosts has epochs of unknown length. */
static void check_print_privacy(const struct job_load *load, const struct hosts *hosts)
{
	size_t steps = load->job.params.steps ? load->job.params.steps : load->steps;
	struct privacy_loss loss = train_privacy_loss(&load->job, hosts, 0, 0, steps);

	if (steps)
		printf("privacy: epsilon %.3g for delta %g\n", loss.epsilon, loss.delta);
	else
		printf("privacy: to see the epsilon before the run starts, set train.steps\n");
}

static void check_print_text(const struct train *train, const struct model *model, size_t ranks,
			     const struct hosts *hosts, const struct samples *samples,
			     const struct check_flags *flags)
{
	const struct job_load *load = train->load;
	SCOPED_BUF struct buf out = { 0 };

	if (flags->print) {
		settings_print(&load->resolved, &out);
		fputs(buf_text(&out), stdout);
	} else if (!flags->common.quiet) {
		if (model)
			layers_print(load, model, ranks);
		if (samples->estimate)
			duration_print(samples->estimate, ranks);
		check_print_layout(train);
		print_gpus(&load->job);
		if (job_has_noisy_rounds(&load->job))
			check_print_privacy(load, hosts);
		if (job_data_on_hosts(&load->job))
			output_lines(
				stdout,
				"data.where: hosts: the files and the model's shapes are checked "
				"when the run starts\n");
		if (job_adapts(&load->job) && (hosts->count > 1 || load->job.params.emulate))
			output_lines(
				stdout,
				"auto: the strategy and compression are chosen during the run%s\n",
				load->path && !job_data_on_hosts(&load->job)
					? "; `dstrain plan` predicts the choice"
					: "");
		fputs(buf_text(&samples->text), stdout);
		printf("%s: ok\n", load->path ? flags->common.operands[0] : load->command);
	}
}

/* A GPU that this machine lacks is a problem of the recipe; other hosts report theirs. */
static void check_device(struct job_load *load, const struct hosts *hosts)
{
	const struct device *device = PART_AS(&load->job.device, struct device);
	struct error err;

	for (size_t i = 0; i < hosts->count && device && device->needs_gpus; i++)
		if (hosts->entries[i].local && device_require(hosts->entries[i].slots, &err) < 0)
			job_load_problem(load, "train.device", "%s", err.text);
}

/* Checks the hosts file, if one is named, without connecting. Returns the number of ranks. */
static size_t check_hosts(struct job_load *load, struct hosts *hosts)
{
	const struct setting *spec = settings_find(&load->resolved, "hosts");
	size_t before = load->problems.count, ranks = 1;
	struct error err;

	if (!spec || spec->kind != SETTING_SCALAR)
		return ranks;
	if (hosts_load(hosts, spec->values[0], &load->problems, &err) == 0) {
		ranks = hosts_slots(hosts);
		if (job_load_fits(load, ranks, &err) < 0)
			problems_add(&load->problems, spec->value_location, "%s", err.text);
		check_device(load, hosts);
	} else if (load->problems.count == before) {
		problems_add(&load->problems, spec->value_location, "%s", err.text);
	}
	return ranks;
}

/* Formats without a description are read whole, with their test data, whose shape has to match. */
static int read_data(const struct job *job, struct dataset *train, struct dataset *test,
		     struct error *err)
{
	const struct data_format *format = PART_AS(&job->data, struct data_format);

	return format->describe ? dataset_describe(&job->data, job->params.seed, train, err)
				: dataset_load(&job->data, job->params.seed, train, test, err);
}

/* Looks for the classes that have weights, unless the labels were not read. */
static void check_classes(struct job_load *load, const struct dataset *data)
{
	struct class_weights *weights = NULL;
	struct error err;

	if ((data->targets || data->classes == 0) &&
	    class_weights_new(&weights, &load->job, data, true, &err) < 0)
		job_load_problem(load, "train.class_weights", "%s", err.text);
	class_weights_free(weights);
}

/* Builds the model, reading only the data that it depends on; NULL after a problem. Estimates the
 * duration of a run on `timed`, unless that is NULL. */
static struct model *check_model(struct job_load *load, size_t ranks, const struct hosts *timed,
				 struct samples *samples)
{
	const struct job *job = &load->job;
	struct model *model;
	SCOPED_BUF struct buf notes = { 0 };
	SCOPED(dataset_release) struct dataset data = { 0 }, test = { 0 };
	struct error err;

	if (read_data(job, &data, &test, &err) < 0 ||
	    (data.masked && !(samples->report = chat_report(&job->data, job->params.seed, &err)))) {
		job_load_problem(load, "data.format", "%s", err.text);
		return NULL;
	}
	if (samples->report)
		chat_preview(samples->report, &data, &samples->text);
	notes_add(&notes, &data, &test, &job->data);
	log_warn_lines(notes.data, LOG_ONCE);
	check_classes(load, &data);
	model = job_load_model(load, &data, ranks);
	if (model && timed && load->problems.count == 0)
		samples->estimate = duration_estimate(load, &data, &test, timed,
						      job_sync_world(job, hosts_slots(timed)));
	return model;
}

/* Plans as `run --dry-run` does. Hosts that have not been measured count as equal. */
static int check_layout(struct train *train, struct error *err)
{
	if (train_hosts(train, train->load->job.params.hosts, err) < 0 ||
	    train_plan_prepare(train, err) < 0)
		return -1;
	return train_layout_choose(train, err);
}

/* Still prints the sizes of a model that does not fit. Returns the number of ranks in use. */
static size_t check_memory(struct train *train, const struct model *model,
			   const struct hosts *hosts, const struct check_flags *flags)
{
	struct job_load *load = train->load;
	struct error err;
	int status = job_mesh_is_wanted(load) ? check_layout(train, &err) : 0;

	if (train->layout)
		hosts = &train->hosts;
	if (status == 0 && train_memory_check(load, hosts, &err) == 0)
		return hosts_slots(hosts);
	if (status == 0 && !settings_has(&load->given, "hosts")) { /* `run` may name larger ones */
		log_warn("%s", err.text);
		return hosts_slots(hosts);
	}
	job_load_problem(load, "hosts", "%s", err.text);
	if (!flags->common.json && !flags->common.quiet && !flags->print)
		layers_print(load, model, hosts_slots(hosts));
	return hosts_slots(hosts);
}

/* If the hosts have different columns, `--set data.where=here` asks for one host's table, which has
 * only some of the recipe's columns. The recipe itself is checked as a run would read it. */
static int check_own_table(const struct check_flags *flags)
{
	struct job_flags changed = flags->job;
	SCOPED(job_load_release) struct job_load load = { 0 };
	struct error err;
	int status;

	changed.set = job_flags_set_with(&flags->job, "data.where=hosts");
	if (job_load_operands(&load, &flags->common, &changed) == 0 &&
	    census_check_table(&load.job, &err) < 0)
		job_load_problem(&load, "data.format", "%s", err.text);
	status = load.problems.count ? EXIT_USAGE : EXIT_DONE;
	job_load_report(&load);
	if (flags->common.json)
		check_print_json(&load, NULL, 0, &(struct samples){ 0 });
	else if (status == EXIT_DONE && !flags->common.quiet)
		printf("%s: ok\n", flags->common.operands[0]);
	opt_texts_release(&changed.set);
	return status;
}

static int check_main(const struct flags *common)
{
	const struct check_flags *flags = FLAGS_AS(common, struct check_flags);
	SCOPED(job_load_release) struct job_load load = { .allocated = true };
	struct train_flags train_flags = { .common = *common, .job = flags->job, .dry_run = true };
	struct train train = { .flags = &train_flags, .load = &load };
	struct model *model = NULL;
	struct samples samples = { 0 };
	SCOPED(hosts_release) struct hosts hosts = { 0 };
	bool reports = common->json || !(common->quiet || flags->print);
	size_t ranks;
	int status;

	job_load_operands(&load, common, &flags->job);
	if (opt_texts_contain(&flags->job.set, "data.where=here") &&
	    job_method(&load.job)->joins_tables)
		return check_own_table(flags);
	ranks = check_hosts(&load, &hosts);
	/* A script builds its own model, and data on the hosts is read when the run starts. */
	if (load.problems.count == 0 && job_data_on_hosts(&load.job))
		job_load_has_model(&load, ranks);
	else if (load.problems.count == 0 && load.job.data.entry)
		model = check_model(&load, ranks, reports && hosts.count ? &hosts : NULL, &samples);
	if (model && load.problems.count == 0 && hosts.count > 0)
		ranks = check_memory(&train, model, &hosts, flags);
	status = load.problems.count ? EXIT_USAGE : EXIT_DONE;
	if (status == EXIT_DONE)
		job_load_advise(&load, ranks);
	job_load_report(&load);
	if (flags->common.json)
		check_print_json(&load, model, ranks, &samples);
	else if (status == EXIT_DONE)
		check_print_text(&train, model, ranks, &hosts, &samples, flags);
	train_release(&train);
	json_free(samples.report);
	json_free(samples.estimate);
	buf_release(&samples.text);
	model_free(model);
	return status;
}

#define TO(field) offsetof(struct check_flags, field)

static const struct flag check_flag_table[] = {
	{ FLAG_HOSTS(TO(job.hosts)) },
	{ FLAG_SET(TO(job.set)) },
	{ FLAG_SYNC(TO(job.set)) },
	{ FLAG_COMPRESS(TO(job.set)) },
	{ FLAG_ENV(TO(job.env)) },
	{ FLAG_AUTO(TO(job.adapts)) },
	{ FLAG_EMULATE(TO(job.emulate)) },
	{ { "print", OPT_BOOL, TO(print), "no", "print the recipe with every default filled in" } },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item check_examples[] = {
	{ "check recipe.yaml", "Validate a recipe and show the model" },
	{ "check recipe.yaml --print", "Print the recipe with all defaults filled in" },
	{ "check --sync diloco -- python train.py", "Validate the settings for a script" },
	{ 0 },
};

const struct command check_command = {
	.name = "check",
	.operands = "RECIPE",
	.least = 1,
	.most = 1,
	.command_usage = "[RECIPE] [FLAGS] -- COMMAND_LINE",
	.command_suffices = true,
	.operand_kind = OPERAND_FILE,
	.flags = check_flag_table,
	.flags_size = sizeof(struct check_flags),
	.summary = "Validate a recipe and report all its errors",
	.details =
		"For a valid recipe, prints the model's layers with their output shapes, parameter "
		"counts, FLOPs and memory, and estimates the duration of a language model's run. "
		"Does not start workers or connect to hosts. Data files "
		"must exist, but only the parts needed to build the model are read.",
	.examples = check_examples,
	.manual = "dstrain-run",
	.run = check_main,
};
