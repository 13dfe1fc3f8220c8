/* Prints the steps of a run without taking them, as text or JSON. */
#include "cmd/train/dry_run.h"

#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/inputs/train_directory.h"
#include "cmd/train/inputs/train_environment.h"
#include "cmd/train/plan/train_diagram.h"
#include "cmd/train/plan/train_layout.h"
#include "cmd/train/plan/train_plan.h"
#include "cmd/train/state/train.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/units.h"

/* Path of a file as the recipe names it. */
static const char *shown_path(const struct provision_files *files, size_t i)
{
	static char program[4096];
	ssize_t length;

	if (i > 0)
		return files->entries[i].path;
	length = readlink(files->entries[0].path, program, sizeof(program) - 1);
	if (length <= 0)
		return files->entries[0].path;
	program[length] = '\0';
	return program;
}

static void print_files(const struct provision_files *files)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < files->count; i++)
		bytes += files->entries[i].bytes;
	printf("files to upload to each host, unless cached (%s):\n",
	       units_show_bytes((double)bytes).text);
	for (size_t i = 0; i < files->count; i++)
		if (!files->entries[i].input) /* they are summarised */
			printf("  %.12s  %s\n", files->entries[i].digest, shown_path(files, i));
	printf("each host runs: <cache directory>/bin/%.12s.../dstrain worker\n",
	       files->entries[0].digest);
}

static void print_variables(const struct opt_texts *env)
{
	for (size_t i = 0; i < env->count; i++)
		printf("%s %s%s",
		       i ? "" : "variables for each rank:", shell_quote(env->values[i]).text,
		       i + 1 == env->count ? "\n" : "");
}

/* True if the links have to be measured before a plan can be made. */
static bool measures(const struct train *train)
{
	return train->plan.source == NETWORK_PROBE && train->plan.rank_plan.links.hosts == 0;
}

static bool plans_later(const struct train *train)
{
	return !job_kind(&train->load->job)->model_is_known && train->plan.source != NETWORK_NONE;
}

static void dry_run_print_text(const struct train *train)
{
	SCOPED_FREE char *layout = train_layout_describe(train);
	SCOPED_FREE char *diagram = measures(train) ? NULL : train_diagram(train, NULL);
	size_t rank = 0;

	for (size_t i = 0; i < train->hosts.count; i++) {
		const struct host *host = &train->hosts.entries[i];

		printf("%s: rank%s %zu", host->name, host->slots == 1 ? "" : "s", rank);
		if (host->slots > 1)
			printf(" to %zu", rank + host->slots - 1);
		if (host->local)
			printf(" on this machine\n");
		else
			printf(" as '%s' at %s port %u\n", host->user, host->address, host->port);
		rank += host->slots;
	}
	if (hosts_remote(&train->hosts))
		print_files(&train->files);
	train_directory_print(&train->files);
	train_environment_print(&train->files.environment, &train->hosts);
	print_variables(&train->load->job.params.env);
	if (train->load->command)
		printf("each rank runs (in directory %s): %s\n", train->load->job.launch.directory,
		       train->load->command);
	if (measures(train))
		printf("the links between %zu hosts will be measured first (about %g s)\n",
		       train->hosts.count, train->load->job.plan.probe_s);
	if (diagram)
		fputs(diagram, stdout);
	if (plans_later(train))
		printf("plan: chosen once the script has built its model\n");
	if (train->plan.outlook)
		printf("plan: %s\n", train->plan.outlook);
	if (layout)
		printf("layout: %s\n", layout);
	if (train->plan.result.why)
		printf("plan: %s\n", train->plan.result.why);
	if (train->plan.result.compression)
		printf("%s: %s\n", train->plan.result.warns ? "warning" : "note",
		       train->plan.result.compression);
}

static struct json *dry_run_host_json(const struct host *host, size_t first_rank)
{
	struct json *json = json_object_new();

	json_add_text(json, "name", host->name);
	json_add_bool(json, "local", host->local);
	json_add_count(json, "first_rank", first_rank);
	json_add_count(json, "ranks", host->slots);
	if (host->local)
		return json;
	json_add_text(json, "user", host->user);
	json_add_text(json, "address", host->address);
	json_add_count(json, "port", host->port);
	return json;
}

static void dry_run_print_json(const struct train *train)
{
	SCOPED_JSON struct json *result = json_object_new();
	struct json *hosts = json_array_new(), *files = json_array_new();
	size_t rank = 0;

	for (size_t i = 0; i < train->hosts.count; i++) {
		json_add(hosts, NULL, dry_run_host_json(&train->hosts.entries[i], rank));
		rank += train->hosts.entries[i].slots;
	}
	for (size_t i = 0; i < train->files.count && hosts_remote(&train->hosts); i++) {
		struct json *file = json_add_object(files, NULL);

		json_add_text(file, "path", shown_path(&train->files, i));
		json_add_text(file, "sha256", train->files.entries[i].digest);
		json_add_count(file, "bytes", train->files.entries[i].bytes);
	}
	json_add_text(result, "result", "dry run");
	json_add_count(result, "world", rank);
	json_add(result, "hosts", hosts);
	json_add(result, "files", files);
	train_directory_add_json(&train->files, result);
	train_environment_add_json(&train->files.environment, result);
	if (train->load->command)
		json_add_text(result, "command", train->load->command);
	if (measures(train))
		json_add_real(result, "probe_s", train->load->job.plan.probe_s);
	if (plans_later(train))
		json_add_bool(result, "plan_pending", true);
	if (train_plan_chosen(train))
		json_add(result, "plan", plan_json(train_plan_chosen(train)));
	if (train->layout)
		json_add(result, "layout", json_clone(train->layout));
	output_json(result);
}

void train_dry_run(const struct train *train)
{
	if (train->flags->common.json)
		dry_run_print_json(train);
	else
		dry_run_print_text(train);
}
