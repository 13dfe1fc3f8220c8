/* The runs of a sweep: one for each combination of a grid. */
#include "cmd/sweep/sweep_grid.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/queue/serve.h"
#include "cmd/queue/subcommands.h"
#include "cmd/recipe/job_load.h"
#include "cmd/sweep/sweep_run.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/config/grid.h"
#include "lib/queue/job_queue.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

static const char *const state_names[] = {
	[SWEEP_NEW] = "new", [SWEEP_BEGUN] = "begun", [SWEEP_DONE] = "done"
};

#define LOOK_S 0.2
#define STOP_S 40.0 /* longer than runs take to save a checkpoint */

struct parallel {
	struct job_queue queue;
	const struct sweep_run *runs;
	unsigned *jobs; /* [count]; 0: complete, or not in the queue */
	size_t count;
};

/* The results of a program that chooses its own batches may depend on its number of ranks, and
 * hosts may have their own data. */
static bool needs_all_slots(const char *recipe, const struct job_flags *flags)
{
	SCOPED(job_load_release) struct job_load load = { .alone = true };

	return job_load(&load, recipe, flags) == 0 &&
	       (!job_kind(&load.job)->divides_batch || job_data_on_hosts(&load.job));
}

/* Adds a run to the queue. Without --ranks, it may use any number of slots. */
static int add_run(struct parallel *all, size_t i, const struct train_flags *flags)
{
	const struct sweep_run *run = &all->runs[i];
	const char *operands[] = { "add", flags->common.operands[0] };
	char any[] = "1..65535";
	struct queue_flags own = { .train = sweep_run_flags(run, flags) };
	struct error err;

	own.train.common.operands = operands;
	own.train.common.operand_count = own.train.common.plain_count = ARRAY_SIZE(operands);
	own.train.run_dir = run->dir;
	if (!own.train.job.ranks && !own.train.job.emulate &&
	    !needs_all_slots(operands[1], &own.train.job))
		own.train.job.ranks = any;
	if (sweep_run_prepare(run, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	return queue_add_run(&all->queue, &own, run->name, &all->jobs[i]);
}

/* Waits for all jobs, and logs the end of each. */
static int await_all(struct parallel *all)
{
	SCOPED_FREE bool *told = xcalloc(all->count, sizeof(*told));
	int first = EXIT_DONE;
	struct error err;

	for (size_t left = all->count; left && !stop_signal();) {
		left = 0;
		clock_sleep(LOOK_S);
		job_queue_read(&all->queue, &err);
		for (size_t i = 0; i < all->count; i++) {
			const struct queue_job *job = job_queue_find(&all->queue, all->jobs[i]);

			if (!job || told[i])
				continue;
			if (!queue_job_is_over(job)) {
				left++;
				continue;
			}
			told[i] = true;
			log_info("%s: %s%s%s", job->name,
				 job->state == QUEUE_DONE ? "done" : "ended",
				 job->status && job->why ? ": " : "",
				 job->status && job->why ? job->why : "");
			if (first == EXIT_DONE)
				first = job->status;
		}
	}
	return first;
}

static bool any_stops(const struct parallel *all)
{
	for (size_t i = 0; i < all->count; i++) {
		const struct queue_job *job = job_queue_find(&all->queue, all->jobs[i]);

		if (job && job->stops)
			return true;
	}
	return false;
}

/* Takes the jobs out of the queue; those that run save a checkpoint first. */
static void remove_all(struct parallel *all)
{
	struct error err;

	for (size_t i = 0; i < all->count; i++) {
		const struct queue_job *job = job_queue_find(&all->queue, all->jobs[i]);

		if (job && !queue_job_is_over(job) &&
		    job_queue_note(&all->queue, "remove", job->id, NULL, &err) < 0)
			log_error("%s", err.text);
	}
	for (double end = clock_now() + STOP_S; clock_now() < end; clock_sleep(LOOK_S))
		if (job_queue_read(&all->queue, &err) < 0 || !any_stops(all))
			break;
}

/* Queues the unfinished runs and waits for them. After a signal, the runs stop with a checkpoint.
 * Returns the status of the first run that failed. */
static int sweep_parallel(const struct sweep_run *runs, size_t count,
			  const struct train_flags *flags)
{
	SCOPED_FREE unsigned *jobs = xcalloc(count, sizeof(*jobs));
	struct parallel all = { .runs = runs, .jobs = jobs, .count = count };
	int status = EXIT_DONE;
	struct error err;

	if (job_queue_open(&all.queue, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	for (size_t i = 0; i < count && status == EXIT_DONE; i++)
		if (runs[i].state != SWEEP_DONE)
			status = add_run(&all, i, flags);
	queue_serve_start(&all.queue);
	if (status == EXIT_DONE) {
		log_info("the runs were added to the queue; see: dstrain queue");
		status = await_all(&all);
	}
	if (stop_signal() || status != EXIT_DONE)
		remove_all(&all);
	job_queue_release(&all.queue);
	return stop_signal() ? 128 + stop_signal() : status;
}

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

void sweep_print_runs(const struct sweep *sweep, bool json)
{
	SCOPED(table_release) struct table table = { .align = "lll" };
	SCOPED_JSON struct json *result = json_object_new();
	struct json *runs = json_add_array(result, "runs");

	table_head(&table, (const char *const[]){ "run", "state", "directory", NULL });
	for (const struct sweep_run *run = sweep->runs; run < sweep->runs + sweep->count; run++) {
		struct json *entry = json_add_object(runs, NULL);

		json_add_text(entry, "name", run->name);
		json_add_text(entry, "run_dir", run->dir);
		json_add_text(entry, "state", state_names[run->state]);
		table_add(&table, "%s", run->name);
		table_add(&table, "%s", state_names[run->state]);
		table_add(&table, "%s", run->dir);
	}
	if (json)
		output_json(result);
	else
		output_table(&table);
}

int sweep_train(const struct sweep *sweep, const struct sweep_flags *flags)
{
	int first = EXIT_DONE;

	if (flags->parallel)
		return sweep_parallel(sweep->runs, sweep->count, &flags->train);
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

void sweep_release(struct sweep *sweep)
{
	for (size_t i = 0; i < sweep->count; i++)
		sweep_run_release(&sweep->runs[i]);
	free(sweep->runs);
	settings_release(&sweep->grid);
}
