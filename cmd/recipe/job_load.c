/* Makes a job from a recipe file and flags. */
#include "cmd/recipe/job_load.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cmd/cli/job_flags.h"
#include "cmd/recipe/command.h"
#include "cmd/recipe/discarded.h"
#include "cmd/recipe/job_mesh.h"
#include "cmd/recipe/job_paths.h"
#include "cmd/recipe/job_peft.h"
#include "cmd/recipe/job_pretrained.h"
#include "cmd/recipe/recipe_file.h"
#include "cmd/recipe/spelling.h"
#include "cmd/recipe/variables.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/recipe.h"
#include "lib/config/setting.h"
#include "lib/hosts/allocation.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"
#include "runtime/data/core/data.h"
#include "runtime/data/text/tokenizer_copy.h"
#include "runtime/job/conflicts.h"
#include "runtime/job/job_kind.h"
#include "runtime/job/job_network.h"
#include "runtime/job/job_parallel.h"
#include "runtime/job/job_read.h"
#include "runtime/sync/auto.h"
#include "runtime/sync/registry.h"
#include "runtime/transport/emulate.h"
#include "runtime/transport/transport.h"

/* One line of the problems. */
struct line {
	const char *text;
	size_t length;
	int row, column; /* in the recipe; INT_MAX: not in the recipe */
};

static int compare_lines(const void *a, const void *b)
{
	const struct line *x = a, *y = b;

	if (x->row != y->row)
		return x->row < y->row ? -1 : 1;
	if (x->column != y->column)
		return x->column < y->column ? -1 : 1;
	return x->text < y->text ? -1 : 1;
}

static struct line line_at(const char *text, const char *path)
{
	struct line line = { .text = text, .row = INT_MAX, .column = INT_MAX };
	size_t skip = strlen(path);

	line.length = strcspn(text, "\n") + 1;
	if (strncmp(text, path, skip) == 0)
		sscanf(text + skip, ":%9d:%9d:", &line.row, &line.column);
	return line;
}

/* Sorts by position in the recipe; problems without one keep their order at the end. */
static void sort_problems(struct problems *problems, const char *path)
{
	SCOPED_FREE struct line *lines = NULL;
	struct buf sorted = { 0 };
	size_t count = 0;

	for (const char *text = buf_text(&problems->text); *text; text += lines[count - 1].length)
		ARRAY_APPEND(lines, count, line_at(text, path));
	if (count)
		qsort(lines, count, sizeof(*lines), compare_lines);
	for (size_t i = 0; i < count; i++)
		buf_add(&sorted, lines[i].text, lines[i].length);
	buf_release(&problems->text);
	problems->text = sorted;
}

/* Drops the options of other transports, which would be unknown keys. */
static void choose_transport(struct settings *given, const struct entry *chosen)
{
	job_expand(given);
	for (size_t i = 0; transports.entries[i]; i++)
		for (const struct opt *row = transports.entries[i]->options;
		     row && row->key && transports.entries[i] != chosen; row++) {
			SCOPED_FREE char *key = xasprintf("transport.%s", row->key);

			settings_remove(given, key);
		}
	settings_set(given, "transport.name", chosen->name,
		     (struct location){ .file = "--emulate" });
}

/* --emulate: runs the ranks as threads on this machine, one for each slot in the network. */
static void emulate(struct settings *given, const char *path)
{
	static const struct location place = { .file = "--emulate" };
	SCOPED(problems_release) struct problems ignored = { 0 }; /* reported later */
	size_t ranks;

	for (size_t i = 0; transports.entries[i]; i++) {
		const struct entry *entry = transports.entries[i];

		if (((const struct transport *)(const void *)entry)->threads)
			choose_transport(given, entry);
	}
	settings_set(given, "transport.emulate", path, place);
	if (emulator_slots(&ranks, path, NULL, &ignored, IGNORE_ERROR) == 0)
		settings_set(given, "hosts", units_format("local:%zu", ranks).text, place);
}

/* True if the ranks are threads of this process, and cannot run on other hosts. */
static bool has_threads(const struct settings *given)
{
	const struct setting *name = settings_find(given, "transport.name");
	const struct entry *entry;

	if (!name)
		name = settings_find(given, "transport");
	entry = name && name->kind == SETTING_SCALAR ? registry_find(&transports, name->values[0])
						     : NULL;
	return (entry && ((const struct transport *)(const void *)entry)->threads) ||
	       settings_has(given, "transport.emulate");
}

/* "local" or "local:4" in the recipe, not in a flag. */
static bool names_here(const struct setting *hosts)
{
	const char *text = hosts->kind == SETTING_SCALAR ? hosts->values[0] : "";

	return hosts->place.file[0] != '-' && strncasecmp(text, "local", 5) == 0 &&
	       (!text[5] || text[5] == ':');
}

/* Takes the hosts of the batch job that we run in, if there is one, unless others are named. */
static void use_allocation(struct settings *given)
{
	const struct setting *named = settings_find(given, "hosts");
	bool here = named && names_here(named);
	SCOPED_FREE char *hosts = NULL;

	if (!has_threads(given) && (here || !settings_has(given, "hosts")))
		hosts = allocation_hosts(NULL, here);
	if (hosts)
		recipe_set_text(given, "hosts", hosts, (struct location){ .file = "batch job" });
}

/* True for the hosts that a queue gives the run for now: the recipe keeps those that it was added
 * with. */
static bool is_part(const char *hosts)
{
	const char *queued = getenv("DSTRAIN_QUEUE_HOSTS");

	return queued && strcmp(hosts, queued) == 0;
}

/* Checks --auto against the strategy that it would replace. */
static int check_auto(const struct settings *given, bool launch, struct error *err)
{
	const char *name = recipe_value(given, "sync.strategy", "");
	struct job replaced = { 0 };
	int status;

	if (recipe_real(given, "sync.noise_multiplier", 0) > 0)
		return error_set(err, "sync.noise_multiplier: cannot be used with --auto, whose "
				      "strategies add no noise; remove --auto");
	if (registry_find(&sync_strategies, name))
		replaced.sync = part_default(&sync_strategies, name);
	status = conflicts_check(&replaced, FEATURE(AUTO) | (launch ? FEATURE(LAUNCH) : 0), err);
	part_release(&replaced.sync);
	return status;
}

/* --auto: replaces the sections `sync` and `compress`. */
static void set_auto(struct job_load *load, const struct job_flags *flags)
{
	static const struct location place = { .file = "--auto" };
	bool launch = flags->launch || settings_has(&load->given, "launch.command");
	struct error err;

	job_expand(&load->given);
	if (check_auto(&load->given, launch, &err) < 0) {
		problems_add_line(&load->problems, err.text);
		return;
	}
	load->has_auto_flag = true;
	settings_set(&load->given, "sync", "auto", place);
	settings_set(&load->given, "compress", "auto", place);
}

/* True if a flag has set the key. */
static bool is_set(const struct settings *given, const char *key)
{
	const struct setting *setting = settings_find(given, key);

	return setting && setting->place.file && setting->place.file[0] == '-';
}

/* Replaces the test samples, and clears the recipe's label files, which do not match them. */
static void set_test_data(struct settings *given, const char *path)
{
	static const char *const pairs[][3] = {
		{ "data.train.x", "data.test.x", "data.test.y" },
		{ "data.train.images", "data.test.images", "data.test.labels" },
	};
	const struct location place = { .file = "--data" };
	const char *key = "data.test";

	for (size_t i = 0; i < ARRAY_SIZE(pairs); i++) {
		if (!settings_find(given, pairs[i][0]))
			continue;
		key = pairs[i][1];
		if (!is_set(given, pairs[i][2]))
			settings_remove(given, pairs[i][2]);
	}
	settings_set(given, key, path, place);
}

static void apply_sets(struct job_load *load, const struct opt_texts *set)
{
	static const struct location place = { .file = "--set" };
	struct error err;

	if (set->count == 0)
		return;
	job_expand(&load->given);
	for (size_t i = 0; i < set->count; i++) {
		SCOPED_FREE char *assignment = spelling_rewrite_assignment(set->values[i]);

		discarded_add(load, assignment);
		if (strncmp(assignment, "env.", strlen("env.")) == 0)
			variables_set(&load->given, assignment + strlen("env."), place);
		else if (recipe_set(&load->given, assignment, &err) < 0)
			problems_add(&load->problems, place, "%s", err.text);
		job_expand(&load->given);
	}
}

/* A schedule of checkpoints that the user has set, or that a run has stored, gets no others. */
static void follow_schedule(struct settings *given)
{
	const struct setting *every = settings_find(given, "checkpoint.every");

	if (every && job_kinds[job_kind_of(given)].has_checkpoints &&
	    !settings_find(given, "checkpoint.max_interval"))
		settings_set(given, "checkpoint.max_interval", "0s", every->place);
}

static void read_flags(struct job_load *load, const struct job_flags *flags)
{
	spelling_rewrite_keys(&load->given, &load->problems);
	if (flags->adapts)
		set_auto(load, flags);
	variables_read(&load->given, &load->problems);
	apply_sets(load, &flags->set);
	variables_complete(&load->given, &flags->env, &load->problems);
	if (flags->emulate)
		emulate(&load->given, flags->emulate);
	if (flags->hosts && !is_part(flags->hosts))
		recipe_set_text(&load->given, "hosts", flags->hosts,
				(struct location){ .file = "--hosts" });
	spelling_rewrite_values(&load->given, &load->problems);
	if (load->allocated)
		use_allocation(&load->given);
	if (flags->ranks && !flags->launch && !settings_has(&load->given, "model.command") &&
	    !settings_find(&load->given, "checkpoint.every"))
		settings_set(&load->given, "checkpoint.every", "30s",
			     (struct location){ .file = "--ranks" });
	follow_schedule(&load->given);
	if (flags->data)
		set_test_data(&load->given, flags->data);
	if (flags->links)
		settings_set(&load->given, "plan.links", flags->links,
			     (struct location){ .file = "--links" });
}

/* Samples that data.test_share holds out are for tests only where data.test names no others. A run
 * keeps its choice, or else it would be tested on samples that it was trained on. */
static void check_share(struct job_load *load)
{
	const struct setting *share = settings_find(&load->resolved, "data.test_share");
	const struct setting *test = settings_first(&load->given, "data.test");

	if (recipe_real(&load->resolved, "data.test_share", 0) == 0)
		return;
	if (load->recorded &&
	    (is_set(&load->given, "data.test_share") || is_set(&load->given, "seed")))
		problems_add(&load->problems, share->value_location,
			     "data.test_share and seed cannot be changed for an existing run: they "
			     "determine the train/test split, so the new test set would contain "
			     "training samples");
	else if (!load->trained && test && (test->kind != SETTING_SCALAR || test->values[0][0]))
		problems_add(&load->problems, share->value_location,
			     "data.test_share: data.test already specifies the test set; set only "
			     "one of them");
}

static void use_stored_template(struct job_load *load)
{
	struct setting *template = settings_find(&load->given, "data.template");
	SCOPED_FREE char *copy = path_sibling(load->path, RUNDIR_TEMPLATE);

	if (template && template->count == 1 && template->values[0][0] && file_exists(copy)) {
		free(template->values[0]);
		template->values[0] = path_absolute(copy);
	}
}

static void resolve(struct job_load *load)
{
	job_read(&load->job, &load->given, &load->resolved, &load->problems);
	command_resolve(load);
	if (load->trained)
		job_begun(&load->job);
	if (load->recorded && is_set(&load->given, "sync.only"))
		problems_add(
			&load->problems, settings_first(&load->given, "sync.only")->value_location,
			"sync.only cannot be changed for an existing run; start a new run with "
			"model.init_from");
	if (load->recorded && load->path) {
		SCOPED_FREE char *store = path_sibling(load->path, RUNDIR_TOKENS);

		data_use_store(&load->job.data, store);
	}
	job_paths_resolve(load);
	check_share(load);
}

/* Checks the file of the emulated links, if it exists. */
static void check_emulation(struct job_load *load)
{
	const struct job_params *params = &load->job.params;
	size_t before = load->problems.count;
	struct error err;

	if (!params->emulate || !file_exists(params->emulate))
		return;
	if (emulator_slots(&load->room, params->emulate, params->emulate_rtt, &load->problems,
			   &err) < 0 &&
	    load->problems.count == before)
		job_load_problem(load, "transport.emulate", "transport.emulate: %s", err.text);
}

/* The means and classes of a trained model come from the samples that were not held out, even if
 * other samples test it: "--set data.test=FILE --set data.test_share=0" sets the first alone. */
static void keep_share(struct settings *given, const char *recorded)
{
	static const char key[] = "data.test_share";

	if (recorded && is_set(given, key) && is_set(given, "data.test") &&
	    recipe_is(given, key, "0"))
		settings_set(given, key, recorded, (struct location){ .file = "recipe" });
}

/* Returns NULL if data.tokenizer is not a single value. */
static struct setting *find_tokenizer(const struct job_load *load)
{
	struct setting *setting = settings_find(&load->given, "data.tokenizer");

	return setting && setting->kind == SETTING_SCALAR ? setting : NULL;
}

static void complete_tokenizer(struct job_load *load)
{
	struct setting *setting = find_tokenizer(load);
	size_t vocabulary = (size_t)recipe_real(&load->given, "data.vocabulary", 0);
	SCOPED_FREE char *named = NULL;
	SCOPED_FREE char *path = NULL;
	struct error err;
	int status;

	if (!setting || !(recipe_is(&load->given, "data.format", "chat") ||
			  settings_find(&load->given, "model.pretrained_weights")))
		return;
	named = path_expand(setting->values[0]);
	job_paths_try_recipe_directory(&named, setting->value_location.file);
	path = path_absolute(named);
	status = tokenizer_copy_complete(&path, vocabulary, &err);
	if (status < 0)
		problems_add(&load->problems, setting->value_location, "data.tokenizer: %s",
			     err.text);
	if (status > 0) {
		free(setting->values[0]);
		setting->values[0] = xstrdup(path);
	}
}

static int check_recipe(struct job_load *load, const char *path, const struct job_flags *flags)
{
	const char *share = recipe_value(&load->given, "data.test_share", NULL);
	SCOPED_FREE char *recorded = load->recorded && share ? xstrdup(share) : NULL;
	struct setting *tokenizer = find_tokenizer(load);
	bool completed = tokenizer && tokenizer_copy_revert(tokenizer->values[0]);

	read_flags(load, flags);
	if (load->recorded)
		job_mesh_drop_stale(&load->given);
	keep_share(&load->given, recorded);
	command_name_run(&load->given);
	if (!load->recorded)
		command_default_hosts(&load->given);
	if (job_pretrained_expand(load) < 0 || job_peft_expand(load) < 0)
		return -1;
	if (completed || !load->trained) /* a trained model keeps its tokens */
		complete_tokenizer(load);
	resolve(load);
	if (job_adopts(&load->job) && !load->recorded)
		command_check(load, flags);
	check_emulation(load);
	sort_problems(&load->problems, path);
	return load->problems.count ? -1 : 0;
}

static void resolve_again(struct job_load *load)
{
	job_release(&load->unsettled);
	load->unsettled = load->job;
	load->job = (struct job){ 0 };
	settings_release(&load->resolved);
	resolve(load);
}

void job_load_settle(struct job_load *load, const struct plan *plan, bool keeps)
{
	job_expand(&load->given);
	sync_settle(&load->given, plan, keeps);
	resolve_again(load);
}

void job_load_set(struct job_load *load, const char *key, const char *value)
{
	job_expand(&load->given);
	settings_set(&load->given, key, value, (struct location){ .file = "plan" });
	resolve_again(load);
}

/* This is not a default of recipe version 1, because a new run must ask for seeded noise. */
static void keep_seeded_noise(struct settings *recorded, const char *section, const char *path)
{
	SCOPED_FREE char *scheme = xasprintf("%s.scheme", section);
	SCOPED_FREE char *noise = xasprintf("%s.noise", section);

	if (recipe_is(recorded, scheme, "dp_sign") && !settings_find(recorded, noise))
		settings_set(recorded, noise, "seeded", (struct location){ .file = path });
}

/* A run records every key, so one that lacks a key predates it, and keeps its earlier behaviour.
 * The added settings borrow `path`. */
static void keep_earlier_defaults(struct settings *recorded, const char *path)
{
	bool text = recipe_is(recorded, "data.format", "text");
	const struct {
		bool applies;
		const char *key, *value;
	} added[] = {
		{ true, "version", "1" },
		{ text, "data.plain", "yes" },
		{ text, "data.exact_tokens", "no" },
		{ recipe_is(recorded, "data.format", "images"), "data.xmp", "no" },
		{ settings_has(recorded, "data.shift"), "data.zero_constant", "no" },
		{ settings_has(recorded, "compress.feedback"), "compress.target", "gradients" },
		{ settings_has(recorded, "data.format"), "data.shuffle", "full" },
		{ recipe_is(recorded, "sync.strategy", "ds_sync"), "sync.islands", "none" },
		{ job_kind_of(recorded) != JOB_KIND_BUILTIN, "outputs_limit", "0" },
		{ job_kind_of(recorded) == JOB_KIND_COMMAND, "sync.by_host", "no" },
		{ job_kind_of(recorded) == JOB_KIND_COMMAND, "train.share", "equal" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(added); i++)
		if (added[i].applies && !settings_find(recorded, added[i].key))
			settings_set(recorded, added[i].key, added[i].value,
				     (struct location){ .file = path });
	keep_seeded_noise(recorded, "compress", path);
	for (size_t i = 0;; i++) {
		char rule[48];

		snprintf(rule, sizeof(rule), "compress.rules.%zu", i);
		if (!settings_has(recorded, rule))
			break;
		keep_seeded_noise(recorded, rule, path);
	}
}

/* Returns -1 if nothing could be parsed. */
static int read_recipe(struct job_load *load, const char *name)
{
	const char *path = load->path = recipe_file_find(name);
	struct error err;

	if (recipe_load(&load->given, path, &load->problems, &err) < 0) {
		if (recipe_file_reject(path, &load->problems) < 0)
			return -1;
		if (load->problems.count == 0)
			problems_add(&load->problems, (struct location){ .file = "dstrain: error" },
				     "%s", err.text);
		if (load->given.count == 0)
			return -1;
	}
	if (load->recorded) {
		keep_earlier_defaults(&load->given, path);
		use_stored_template(load);
	}
	return 0;
}

int job_load(struct job_load *load, const char *name, const struct job_flags *flags)
{
	return read_recipe(load, name) < 0 ? -1 : check_recipe(load, load->path, flags);
}

int job_load_operands(struct job_load *load, const struct flags *line,
		      const struct job_flags *flags)
{
	struct location place = { .file = flags->launch ? "--launch" : "dstrain: error" };
	size_t first = flags->launch ? 0 : command_start(line);

	if (first > 0 && read_recipe(load, line->operands[0]) < 0)
		return -1;
	if (first < line->operand_count)
		command_set(&load->given, flags->launch ? "launch.command" : "model.command",
			    line->operands + first, line->operand_count - first, place);
	return check_recipe(load, first > 0 ? load->path : place.file, flags);
}

int job_load_resumed(struct job_load *load, const char *path, const struct flags *line,
		     const struct job_flags *flags)
{
	if (read_recipe(load, path) < 0)
		return -1;
	if (line->operand_count > 1)
		command_change(load, line->operands + 1, line->operand_count - 1);
	return check_recipe(load, load->path, flags);
}

int job_load_text(struct job_load *load, const char *text, const char *name,
		  const struct job_flags *flags)
{
	if (recipe_parse(&load->given, text, strlen(text), name, &load->problems, IGNORE_ERROR) < 0)
		return -1;
	return check_recipe(load, name, flags);
}

int job_load_fits(const struct job_load *load, size_t ranks, struct error *err)
{
	size_t batch = load->job.params.batch; /* 0: it was refused already */
	size_t replicas = 1;

	if (!job_kind(&load->job)->synchronises)
		return 0;
	if (load->room && load->room < ranks)
		return error_set(
			err, "transport.emulate: '%s' describes only %zu ranks, but %zu are needed",
			load->job.params.emulate, load->room, ranks);
	if (job_stages(&load->job) > 0) {
		if (job_parallel_check_world(&load->job, ranks, err) < 0)
			return -1;
		replicas = job_replicas(&load->job, ranks);
	}
	if (batch < replicas && batch > 0 && job_kind(&load->job)->divides_batch)
		return error_set(err, "train.batch: %zu is smaller than the number of %s (%zu)",
				 batch, replicas < ranks ? "replicas" : "ranks", replicas);
	if (job_network_check(&load->job, replicas, err) < 0)
		return -1;
	return fault_check(&load->job.fault, ranks, err);
}

bool job_load_is_encrypted(const struct job_load *load)
{
	bool encrypts = false;

	opt_bool(recipe_value(&load->resolved, "transport.encrypt", "no"), &encrypts, IGNORE_ERROR);
	return encrypts && !job_launches(&load->job) && !job_uses_nccl(&load->job);
}
