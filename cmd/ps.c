/* dstrain ps: lists this user's runs on this machine. */
#include <unistd.h>

#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/rundir/runs.h"
#include "lib/system/log.h"

static void ps_add_row(struct table *table, const struct run *run)
{
	unsigned long long steps = json_get_count(run->facts, "steps", 0);
	SCOPED_FREE char *dir = output_path(run->dir, isatty(STDOUT_FILENO));

	table_add(table, "%s", run->name);
	table_add(table, "%s", run_is_orphaned(run) ? "orphaned" : run_state(run));
	if (steps)
		table_add(table, "%llu/%llu", json_get_count(run->facts, "step", 0), steps);
	else if (json_get_count(run->facts, "step", 0))
		table_add(table, "%llu", json_get_count(run->facts, "step", 0));
	else
		table_add(table, "-");
	table_add(table, "%s", moment_show(json_get_real(run->facts, "started", 0)).text);
	if (run_remote_host(run))
		table_add(table, "on %s", run_remote_host(run));
	else if (run->live)
		table_add(table, "%llu", json_get_count(run->facts, "pid", 0));
	else
		table_add(table, "-");
	table_add(table, "%s", dir);
}

static void ps_print_table(const struct run *runs, size_t count)
{
	struct table table = { .align = "llrlrl" };

	table_head(&table, (const char *const[]){ "name", "state", "step", "started", "pid",
						  "directory", NULL });
	for (size_t i = 0; i < count; i++)
		ps_add_row(&table, &runs[i]);
	output_table(&table);
}

static int ps(const struct flags *flags)
{
	SCOPED_JSON struct json *json = json_object_new();
	struct json *list = json_add_array(json, "runs");
	struct run *runs;
	struct error err;
	size_t count;

	if (runs_list(&runs, &count, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	for (size_t i = 0; i < count; i++)
		json_add(list, NULL, json_clone(runs[i].facts));
	if (flags->json)
		output_json(json);
	else if (count)
		ps_print_table(runs, count);
	else
		log_info("no runs; start one with `dstrain run`");
	runs_free(runs, count);
	return EXIT_DONE;
}

static const struct help_item ps_examples[] = {
	{ "ps", "List runs" },
	{ "ps --json", "List runs as JSON" },
	{ 0 },
};

const struct command ps_command = {
	.name = "ps",
	.operands = "",
	.flags = (const struct flag[]){ { FLAG_JSON }, { { 0 } } },
	.summary = "List your runs on this machine",
	.details = "Lists active runs, and finished runs whose directories still exist.",
	.examples = ps_examples,
	.manual = "dstrain-control",
	.run = ps,
};
