/* The runs of a sweep: one for each combination of a grid. */
#include "cmd/sweep/sweep_grid.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "cmd/sweep/parallel.h"
#include "cmd/sweep/sweep_run.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/table.h"
#include "lib/config/grid.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

static const char *const state_names[] = {
	[SWEEP_NEW] = "new", [SWEEP_BEGUN] = "begun", [SWEEP_DONE] = "done"
};

int sweep_open(struct sweep *sweep, const struct train_flags *flags)
{
	unsigned number = 1;

	sweep->count = grid_count(&sweep->grid);
	sweep->runs = xcalloc(sweep->count, sizeof(*sweep->runs));
	for (size_t i = 0; i < sweep->count;) {
		struct sweep_run *run = &sweep->runs[i];
		int status;

		sweep_run_release(run);
		status = sweep_run_open(run, &sweep->grid, i, flags, number);
		if (status == SWEEP_TAKEN) { /* all runs move to the next directory */
			number++;
			i = 0;
			continue;
		}
		if (status != EXIT_DONE)
			return status;
		for (size_t k = 0; k < i; k++)
			if (strcmp(sweep->runs[k].dir, run->dir) == 0)
				return output_misuse(
					"two combinations have the same name '%s'; remove the "
					"duplicate value",
					run->name);
		i++;
	}
	return EXIT_DONE;
}

static void print_runs_json(const struct sweep *sweep)
{
	struct json *json = json_object_new(), *runs = json_add_array(json, "runs");

	for (size_t i = 0; i < sweep->count; i++) {
		struct json *run = json_add_object(runs, NULL);

		json_add_text(run, "name", sweep->runs[i].name);
		json_add_text(run, "run_dir", sweep->runs[i].dir);
		json_add_text(run, "state", state_names[sweep->runs[i].state]);
	}
	output_json(json);
	json_free(json);
}

static void print_runs(const struct sweep *sweep)
{
	struct table table = { .align = "lll" };

	table_head(&table, (const char *const[]){ "run", "state", "directory", NULL });
	for (size_t i = 0; i < sweep->count; i++) {
		table_add(&table, "%s", sweep->runs[i].name);
		table_add(&table, "%s", state_names[sweep->runs[i].state]);
		table_add(&table, "%s", sweep->runs[i].dir);
	}
	output_table(&table);
}

void sweep_print_runs(const struct sweep *sweep, bool json)
{
	if (json)
		print_runs_json(sweep);
	else
		print_runs(sweep);
}

static int train_runs(const struct sweep *sweep, const struct sweep_flags *flags)
{
	int first = EXIT_DONE;

	for (size_t i = 0; i < sweep->count && !stop_signal(); i++) {
		const struct sweep_run *run = &sweep->runs[i];
		struct error err;
		int status;

		if (run->state != SWEEP_DONE && !flags->train.allow_changes &&
		    sweep_run_check_current(run, &flags->train, &err) < 0)
			return output_failure(EXIT_FAILED, &err);
		log_info("run %zu of %zu: %s%s", i + 1, sweep->count, run->name,
			 run->state == SWEEP_DONE ? " is already complete" : "");
		status = run->state == SWEEP_DONE ? EXIT_DONE : sweep_run_train(run, &flags->train);
		if (first == EXIT_DONE)
			first = status;
	}
	return stop_signal() ? 128 + stop_signal() : first;
}

int sweep_train(const struct sweep *sweep, const struct sweep_flags *flags)
{
	return flags->parallel ? sweep_parallel(sweep->runs, sweep->count, &flags->train)
			       : train_runs(sweep, flags);
}

void sweep_release(struct sweep *sweep)
{
	for (size_t i = 0; i < sweep->count; i++)
		sweep_run_release(&sweep->runs[i]);
	free(sweep->runs);
	settings_release(&sweep->grid);
}
