/* Takes the census of a run whose data stays on its hosts. */
#include "cmd/train/inputs/train_census.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/train/inputs/inputs_env.h"
#include "cmd/train/inputs/train_match.h"
#include "lib/base/json.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/checkpoint/manifest.h"
#include "lib/elastic/members.h"
#include "lib/orchestrator/supervise.h"
#include "lib/protocol/control.h"
#include "lib/provision/agents.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/system/digest.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "runtime/data/core/host_warnings.h"
#include "runtime/data/schema/column.h"
#include "runtime/job/census.h"

static size_t split_samples(const struct json *host, const char *split)
{
	return json_get_count(json_get(host, split), "samples", 0);
}

static bool same_json(const struct json *a, const struct json *b)
{
	SCOPED_BUF struct buf one = { 0 }, two = { 0 };

	if (!a || !b)
		return a == b;
	json_print(a, 0, &one);
	json_print(b, 0, &two);
	return strcmp(buf_text(&one), buf_text(&two)) == 0;
}

/* Adds a copy of a host's member of `from`, if there is one. */
static void put_member(struct json *request, const char *key, const struct json *from,
		       const char *host)
{
	if (json_get(from, host))
		json_add(request, key, json_clone(json_get(from, host)));
}

static bool accepts_changes(const struct inputs_env *env)
{
	return env->flags->allow_changes || job_record_is_set(env->load, "data.train") ||
	       job_record_is_set(env->load, "data.test");
}

/* A host keeps the directory of its first reply, as the run may be resumed from another one. With
 * a `key`, the requests ask for the digests of the IDs. */
static void put_requests(struct agents *agents, const struct inputs_env *env, const char *key)
{
	const struct json *census = env->load->census;
	SCOPED_BUF struct buf recipe = { 0 };

	settings_print(&env->load->resolved, &recipe);
	for (size_t i = 0; i < agents->hosts->count; i++) {
		const struct host *host = &agents->hosts->entries[i];
		const char *directory = json_get_text(agents->messages[i], "directory");
		struct json *request = json_object_new();

		if (!directory)
			directory = host->data_dir;
		if (!directory)
			directory = json_get_text(census_host(census, host->name), "directory");
		json_add_text(request, "recipe", buf_text(&recipe));
		json_add_text(request, "directory", directory);
		if (!accepts_changes(env))
			json_copy_member(request, census_host(census, host->name), "files");
		if (key) {
			json_add_text(request, "key", key);
		} else {
			json_copy_member(request, census, "schema");
			put_member(request, "schema", json_get(census, "schemas"), host->name);
			put_member(request, "matched", json_get(census, "matched"), host->name);
		}
		json_free(agents->messages[i]);
		agents->messages[i] = request;
	}
}

/* Returns 1 if host i has replied with its aggregates, 0 if it is unreachable, and -1 if its data
 * is unusable. Sets `why` unless it returns 1. */
static int judge_reply(const struct agents *agents, size_t i, struct error *why)
{
	const struct host *host = &agents->hosts->entries[i];
	const struct json *reply = agents->messages[i];

	*why = agents->errors[i];
	if (agents->status[i] < 0)
		return 0;
	if (json_get_text(reply, "error"))
		return error_set(why, "host '%s': %s", host->name, json_get_text(reply, "error"));
	if (json_get(reply, "train") && split_samples(reply, "train") < host->slots)
		return error_set(why, "host '%s' has more slots (%zu) than training rows",
				 host->name, host->slots);
	return 1;
}

/* Asks all hosts, and logs the failures except the last, which it returns. An elastic run can
 * start without unreachable hosts. */
static int ask_all(struct agents *agents, const struct inputs_env *env, const char *key,
		   struct error *err)
{
	bool needed = !env->members || stop_signal();
	size_t failed = 0, replied = 0;
	struct error why;

	put_requests(agents, env, key);
	agents_call(agents);
	for (size_t i = 0; i < agents->hosts->count; i++)
		replied += agents->status[i] == 0;
	needed = needed || (replied == 0 && !env->load->recorded);
	for (size_t i = 0; i < agents->hosts->count; i++) {
		int verdict = judge_reply(agents, i, &why);

		if (verdict > 0 || (verdict == 0 && !needed))
			continue;
		if (failed++)
			log_error("%s", err->text);
		*err = why;
	}
	return failed ? -1 : 0;
}

static void warn_withheld(const char *host, const struct json *summary)
{
	const struct json *columns = json_get(summary, "columns");

	for (size_t i = 0; i < json_size(columns); i++) {
		const struct json *column = json_at(columns, i);
		unsigned long long rows = json_get_count(column, "withheld", 0);

		if (rows)
			log_info("host '%s': %s: withholding the rare values of %llu row%s "
				 "(data.min_count)",
				 host, column_show(json_get_text(column, "name"), i).text, rows,
				 rows == 1 ? "" : "s");
	}
}

/* Neither the key nor the digests are stored. */
static int match_rows(struct agents *agents, const struct inputs_env *env, struct error *err)
{
	unsigned char random[32];
	char key[DIGEST_HEX];
	int status;

	if (random_bytes(random, sizeof(random), err) < 0)
		return -1;
	digest_bytes(key, random, sizeof(random));
	status = ask_all(agents, env, key, err);
	/* A misspelt column name also explains invalid rows. */
	if (train_match_names(agents->hosts, agents->messages, err) < 0 || status < 0)
		return -1;
	return train_match_rows(env->load->census, agents->hosts, agents->messages, err);
}

static int agree_on_schema(struct agents *agents, const struct inputs_env *env, struct error *err)
{
	const struct part *data = &env->load->job.data;
	SCOPED_JSON struct json *summaries = json_object_new();
	struct json *schema;

	if (ask_all(agents, env, NULL, err) < 0)
		return -1;
	for (size_t i = 0; i < agents->hosts->count; i++) {
		const struct json *summary = json_get(agents->messages[i], "summary");

		if (summary)
			json_add(summaries, agents->hosts->entries[i].name, json_clone(summary));
		warn_withheld(agents->hosts->entries[i].name, summary);
	}
	if (job_method(&env->load->job)->joins_tables)
		return train_match_columns(env->load->census, data, summaries, err);
	if (PART_AS(data, struct data_format)->agree(data->params, summaries, &schema, err) < 0)
		return -1;
	json_add(env->load->census, "schema", schema);
	return 0;
}

/* Returns the path of the first file that differs between two entries of a host, or NULL. */
static const char *changed_file(const struct json *before, const struct json *now)
{
	const struct json *was = json_get(before, "files"), *is = json_get(now, "files");

	for (size_t i = 0; i < json_size(was) || i < json_size(is); i++)
		if (!same_json(json_get(json_at(was, i), "sha256"),
			       json_get(json_at(is, i), "sha256")))
			return json_get_text(json_at(i < json_size(is) ? is : was, i), "path");
	return NULL;
}

static int accept_change(const struct inputs_env *env, const char *host, const char *path,
			 struct host_warnings *warnings, struct error *err)
{
	if (!accepts_changes(env))
		return error_set(
			err,
			"host '%s': '%s' has changed since the run was trained; restore it, "
			"or accept the change with `dstrain resume %s --allow-changes`",
			host, path, shell_path(env->run_dir).text);
	host_warnings_add(warnings, host,
			  "'%s' has changed; the new data is encoded with the model's columns, "
			  "classes and scaling",
			  path);
	if (env->inputs->holdout)
		host_warnings_add(warnings, host, INPUTS_OVERLAP, path);
	return 0;
}

/* A pattern for the training files may also match the test files. */
static void warn_about_files(const char *host, const struct json *files,
			     struct host_warnings *warnings)
{
	for (size_t i = 0; i < json_size(files); i++) {
		const struct json *test = json_at(files, i);
		const char *key = json_get_text(test, "key");

		if (json_get(test, "appended"))
			host_warnings_add(warnings, host,
					  "ignoring the rows that were appended to '%s'; to use "
					  "them, resume with --allow-changes",
					  json_get_text(test, "path"));
		if (strcmp(key, "data.test") != 0 && strcmp(key, "data.test.x") != 0)
			continue;
		for (size_t k = 0; k < json_size(files); k++)
			if (strstr(json_get_text(json_at(files, k), "key"), "data.train") &&
			    strcmp(json_get_text(json_at(files, k), "sha256"),
				   json_get_text(test, "sha256")) == 0)
				host_warnings_add(warnings, host,
						  "the training data includes the test file "
						  "'%s'; test scores may be too optimistic",
						  path_base(json_get_text(test, "path")));
	}
}

static int enter_host(const struct inputs_env *env, const char *name, const struct json *reply,
		      struct host_warnings *warnings, struct error *err)
{
	struct json *census = env->load->census, *hosts;
	const struct json *before = census_host(census, name);
	const char *changed = before ? changed_file(before, reply) : NULL;
	unsigned long long notes = json_get_count(json_get(reply, "train"), "warnings", 0) +
				   json_get_count(json_get(reply, "test"), "warnings", 0);

	if (changed && accept_change(env, name, changed, warnings, err) < 0)
		return -1;
	if (!before || changed)
		log_info("host '%s' has %zu training and %zu test samples", name,
			 split_samples(reply, "train"), split_samples(reply, "test"));
	if (notes && (!before || changed))
		host_warnings_add(
			warnings, name,
			"%llu warning%s about the data, which may quote rows; to "
			"read them, run `dstrain check RECIPE --set data.where=here` there",
			notes, notes == 1 ? "" : "s");
	if (json_get(reply, "mixes_splits"))
		host_warnings_add(warnings, name,
				  "reading a whole folder, although its files may belong to "
				  "different splits; select the files with a pattern");
	warn_about_files(name, json_get(reply, "files"), warnings);
	hosts = json_get(census, "hosts") ? json_clone(json_get(census, "hosts"))
					  : json_object_new();
	json_add(hosts, name, json_clone(reply));
	json_add(census, "hosts", hosts);
	return 0;
}

static int count_samples(struct agents *agents, const struct inputs_env *env, struct error *err)
{
	SCOPED(host_warnings_flush) struct host_warnings warnings = { 0 };
	size_t samples = 0;

	if (ask_all(agents, env, NULL, err) < 0)
		return -1;
	for (size_t i = 0; i < agents->hosts->count; i++) {
		const struct json *reply = agents->messages[i];

		if (agents->status[i] < 0)
			continue;
		if (enter_host(env, agents->hosts->entries[i].name, reply, &warnings, err) < 0)
			return -1;
		samples += split_samples(reply, "train");
	}
	if (job_method(&env->load->job)->joins_tables)
		json_add_count(env->load->census, "samples", samples / agents->hosts->count);
	else if (!json_get(env->load->census, "samples"))
		json_add_count(env->load->census, "samples", samples);
	return 0;
}

static int read_census(const struct inputs_env *env, struct error *err)
{
	const char *option = job_record_encoding_option(env->load);
	const struct json *census = env->load->census = run_file_json(env->run_dir, RUNDIR_CENSUS);

	if (!json_get(census, "schema"))
		return error_set(
			err, "'%s/%s' is missing or invalid; start a new run with model.init_from",
			env->run_dir, RUNDIR_CENSUS);
	if (option)
		return error_set(err,
				 "%s cannot be changed, because the hosts have agreed on the "
				 "preprocessing; start a new run with model.init_from",
				 option);
	if (job_method(&env->load->job)->joins_tables != !!json_get(census, "schemas"))
		return error_set(err, "sync.strategy cannot be changed to or from 'fedbcd'; start "
				      "a new run with model.init_from");
	return 0;
}

static struct agents open_agents(const struct inputs_env *env, const struct hosts *hosts)
{
	struct agents agents = { .hosts = hosts, .service = "census", .width = env->flags->fanout };

	agents_open(&agents, env->files);
	return agents;
}

static int check_schema_size(const struct json *census, struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };

	json_print(census, 0, &text);
	if (text.length <= CONTROL_LARGEST / 2)
		return 0;
	return error_set(err, "the hosts have too many categories or files; raise data.min_count, "
			      "or omit columns");
}

int train_census_open(const struct inputs_env *env, struct error *err)
{
	struct job_load *load = env->load;
	struct agents agents;
	struct hosts all;
	int status;

	if (load->recorded && job_record_is_set(load, "data.where"))
		return error_set(err, "data.where cannot be changed for an existing run; start a "
				      "new run with model.init_from");
	if (!job_data_on_hosts(&load->job) || env->flags->dry_run)
		return 0;
	if (!load->recorded)
		load->census = json_object_new();
	else if (read_census(env, err) < 0)
		return -1;
	if (job_method(&load->job)->joins_tables &&
	    train_match_check(load->census, env->hosts, err) < 0)
		return -1;
	all = env->members ? members_hosts(env->members) : *env->hosts;
	agents = open_agents(env, &all);
	status = job_method(&load->job)->joins_tables ? match_rows(&agents, env, err) : 0;
	if (status == 0 && !load->recorded)
		status = agree_on_schema(&agents, env, err);
	if (status == 0)
		status = count_samples(&agents, env, err);
	agents_finish(&agents);
	agents_release(&agents);
	if (env->members)
		free(all.entries);
	return status < 0 ? -1 : check_schema_size(load->census, err);
}

int train_census_record(const struct inputs_env *env, struct error *err)
{
	const struct json *census = env->load->census;

	return census ? run_file_write_json(env->run_dir, RUNDIR_CENSUS, census, err) : 0;
}

/* Asks a host that joins an elastic run. Returns an exit status. */
static int admit_host(const struct inputs_env *env, struct host *host,
		      const struct supervise_elastic *hooks, struct error *why)
{
	SCOPED(host_warnings_flush) struct host_warnings warnings = { 0 };
	struct hosts one = { .entries = host, .count = 1 };
	struct agents agents = open_agents(env, &one);
	int verdict;

	put_requests(&agents, env, NULL);
	agents_call(&agents);
	verdict = judge_reply(&agents, 0, why);
	if (verdict > 0)
		enter_host(env, host->name, agents.messages[0], &warnings, why);
	agents_finish(&agents);
	agents_release(&agents);
	if (verdict > 0)
		return EXIT_DONE;
	if (verdict == 0)
		hooks->lost(hooks->arg, host, false, why->text);
	else if (!hooks->rejected(hooks->arg, host, why->text))
		return EXIT_FAILED;
	log_warn("%s", why->text);
	return EXIT_LOST;
}

/* Scores are comparable only while the same hosts provide the same test data. */
static void compare_test_data(struct json *census, struct best *best, const struct json *training)
{
	struct json *tested = json_object_new();
	const struct json *known = json_get(census, "hosts");

	for (size_t i = 0; i < json_size(known); i++) {
		const struct json *files = json_get(json_at(known, i), "files");
		const char *name = json_key_at(known, i);
		SCOPED_BUF struct buf digests = { 0 };

		if (!json_get(training, name)) {
			log_warn("training without the data of host '%s'", name);
			continue;
		}
		for (size_t k = 0; k < json_size(files); k++)
			buf_addf(&digests, "%.16s", json_get_text(json_at(files, k), "sha256"));
		json_add_text(tested, name, buf_text(&digests));
	}
	if (best->step && !same_json(tested, json_get(census, "tested"))) {
		log_info("the hosts or their data have changed; resetting the best score and the "
			 "early-stopping counter");
		*best = (struct best){ 0 };
	}
	json_add(census, "tested", tested);
}

int train_census_renew(struct json **out, struct best *best, const struct inputs_env *env,
		       const struct supervise_elastic *hooks, struct error *err)
{
	const struct json *census = env->load->census;
	struct buf text = { 0 };
	struct json *training;
	int status = EXIT_DONE;

	if (!census)
		return EXIT_DONE;
	for (size_t i = 0; i < env->hosts->count && status == EXIT_DONE; i++)
		if (!census_host(census, env->hosts->entries[i].name))
			status = admit_host(env, &env->hosts->entries[i], hooks, err);
	if (status != EXIT_DONE)
		return status;
	training = json_object_new();
	for (size_t i = 0; i < env->hosts->count; i++) {
		const struct host *host = &env->hosts->entries[i];
		struct json *entry = json_clone(census_host(census, host->name));

		json_add_count(entry, "ranks", host->slots);
		json_add(training, host->name, entry);
	}
	compare_test_data(env->load->census, best, training);
	json_free(*out);
	*out = json_object_new();
	json_copy_member(*out, census, "schema");
	json_copy_member(*out, census, "samples");
	json_copy_member(*out, census, "schemas");
	json_copy_member(*out, census, "matched");
	json_add(*out, "hosts", training);
	json_print(*out, 0, &text);
	free(env->files->schema);
	env->files->schema = buf_take(&text);
	return EXIT_DONE;
}
