/* A run of a sweep. */
#include "cmd/sweep/sweep_run.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/recipe/discarded.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_load_model.h"
#include "cmd/recipe/job_record.h"
#include "cmd/train/inputs/train_snapshot.h"
#include "cmd/train/state/train.h"
#include "cmd/train/train_setup.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/difference.h"
#include "lib/config/grid.h"
#include "lib/config/opt.h"
#include "lib/config/recipe.h"
#include "lib/config/words.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/rundir.h"
#include "lib/rundir/runs.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/process.h"
#include "lib/system/stop.h"

#define LOOK_S 0.1 /* for signals */

/* Checks the model and that the hosts have enough memory. */
static int check_fit(struct job_load *load, const struct train_flags *flags)
{
	struct train train = { .flags = flags, .load = load };
	struct error err;
	int status = EXIT_DONE;

	if (train_hosts(&train, load->job.params.hosts, &err) < 0)
		status = output_failure(EXIT_USAGE, &err);
	else if (!job_load_has_model(load, hosts_slots(&train.hosts)))
		status = EXIT_USAGE;
	train_release(&train);
	return status;
}

/* An earlier sweep may have trained another recipe with the same values. */
static int check_record(const struct sweep_run *run, const struct settings *wanted,
			struct error *err)
{
	SCOPED(settings_release) struct settings before = { 0 }, differences = { 0 };
	const struct settings *both[] = { &before, wanted };
	SCOPED(problems_release) struct problems ignored = { 0 };
	int status = recipe_load(&before, run->record, &ignored, err);

	settings_remove(&before, "hosts");
	settings_differences(both, 2, &differences);
	for (size_t i = 0; status == 0 && i < differences.count; i++) {
		const struct setting *entry = &differences.entries[i];

		if (settings_find(&before, entry->key)) /* a newer version may have more keys */
			status = error_set(
				err,
				"'%s' contains a run with a different recipe: %s is '%s', "
				"not '%s'",
				run->dir, entry->key, entry->values[0], entry->values[1]);
	}
	return status;
}

/* Fails if the directory holds a run that this sweep cannot continue. */
static int check_owner(const struct sweep_run *run, const char *base, const struct settings *wanted,
		       struct error *err)
{
	if (run_file_exists(base, RUNDIR_RECIPE))
		return error_set(err, "'%s' is already a run directory", base);
	if (!run_file_exists(run->dir, RUNDIR_RECIPE))
		return 0;
	if (!file_exists(run->record))
		return error_set(err, "'%s' contains a run that is not part of a sweep", run->dir);
	return check_record(run, wanted, err);
}

static int find_state(struct sweep_run *run, struct error *err)
{
	SCOPED(run_release) struct run found = { 0 };

	if (!run_file_exists(run->dir, RUNDIR_RECIPE))
		return 0;
	if (run_find(&found, run->dir, err) < 0)
		return -1;
	if (found.live)
		return error_set(err, "'%s' is in use by another dstrain process", run->dir);
	if (run_is(&found, "done"))
		run->state = SWEEP_DONE;
	else if (rundir_check_resumable(run->dir, IGNORE_ERROR) == 0)
		run->state = SWEEP_BEGUN;
	return 0;
}

/* `name`: the run that had the inputs `before`; NULL: the sweep had them at its start. */
static int check_same(const struct inputs *before, const struct inputs *now, const char *name,
		      struct error *err)
{
	struct error change;

	if (!inputs_differ(before, now, "data", &change) &&
	    !inputs_differ(before, now, "model", &change))
		return 0;
	return error_set(err,
			 "%s since the start of %s%s%s, so the runs would not be comparable; "
			 "restore it, choose another --run-dir, or add --allow-changes",
			 change.text, name ? "run '" : "the sweep", name ? name : "",
			 name ? "'" : "");
}

int sweep_run_check_recorded(const struct sweep_run *run, struct error *err)
{
	SCOPED(input_history_release) struct input_history history = { 0 };
	int status = input_history_read(&history, run->dir, UINT64_MAX, err);
	const struct inputs *last = input_history_last(&history);

	if (last && run->state == SWEEP_NEW)
		status = check_same(&run->inputs, last, NULL, err);
	else if (last)
		status = check_same(last, &run->inputs, run->name, err);
	return status;
}

struct train_flags sweep_run_flags(const struct sweep_run *run, const struct train_flags *flags)
{
	struct train_flags own = *flags;

	own.job.set = run->set;
	return own;
}

int sweep_run_check_current(const struct sweep_run *run, const struct train_flags *flags,
			    struct error *err)
{
	struct train_flags own = sweep_run_flags(run, flags);
	SCOPED(job_load_release) struct job_load load = { .allocated = true };
	SCOPED(inputs_release) struct inputs now = { 0 };

	/* The run itself reports a recipe or a file that has become unreadable. */
	if (job_load(&load, flags->common.operands[0], &own.job) == 0 &&
	    job_record_collect(&now, &load, IGNORE_ERROR) == 0)
		return check_same(&run->inputs, &now, NULL, err);
	return 0;
}

static int check_earlier(const struct sweep_run *run, const struct train_flags *flags,
			 struct error *err)
{
	if (run->state == SWEEP_DONE && run->inputs.count &&
	    !run_file_exists(run->dir, RUNDIR_INPUTS))
		log_info("%s has no record of its input files, so changes cannot be detected",
			 run->name);
	return run->state == SWEEP_NEW || flags->allow_changes ? 0
							       : sweep_run_check_recorded(run, err);
}

static int settle(struct sweep_run *run, struct job_load *load, const struct train_flags *flags,
		  unsigned number)
{
	const char *name = load->job.params.name;
	SCOPED_FREE char *base = flags->run_dir ? xstrdup(flags->run_dir)
				 : number == 1	? xasprintf("runs/%s-sweep", name)
						: xasprintf("runs/%s-sweep-%u", name, number);
	struct error err;

	run->dir = path_join(base, run->name);
	run->record = xasprintf("%s/.recipes/%s.yaml", base, run->name);
	settings_print(&load->resolved, &run->recipe);
	run->source = train_snapshot_source(&load->job);
	if (check_owner(run, base, &load->resolved, &err) < 0) {
		if (flags->run_dir)
			log_error("%s; choose another --run-dir", err.text);
		else
			log_info("%s; using the next directory", err.text);
		return flags->run_dir ? EXIT_USAGE : SWEEP_TAKEN;
	}
	if (find_state(run, &err) < 0 || job_record_collect(&run->inputs, load, &err) < 0 ||
	    check_earlier(run, flags, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	return EXIT_DONE;
}

void sweep_run_assign(struct sweep_run *run, const struct settings *grid, size_t i)
{
	run->name = grid_name(grid, i);
	for (size_t k = 0; k < grid->count; k++)
		words_add(&run->set, "%s=%s", grid->entries[k].key, grid_value(grid, k, i));
}

bool sweep_run_is_done(const struct sweep_run *run)
{
	SCOPED(run_release) struct run found = { 0 };

	return run_find(&found, run->dir, IGNORE_ERROR) == 0 && run_is(&found, "done");
}

int sweep_run_open(struct sweep_run *run, const struct settings *grid, size_t i,
		   const struct train_flags *flags, unsigned number)
{
	SCOPED(job_load_release) struct job_load load = { .allocated = true };
	struct train_flags own;
	int status = EXIT_USAGE;

	sweep_run_assign(run, grid, i);
	own = sweep_run_flags(run, flags);
	if (job_load(&load, flags->common.operands[0], &own.job) == 0)
		status = check_fit(&load, &own);
	job_load_report(&load);
	if (status != EXIT_DONE) {
		log_error("the sweep was not started because %s is invalid", run->name);
		return status;
	}
	discarded_warn(&load);
	log_warned_export("");
	return settle(run, &load, flags, number);
}

/* Resets a run that ended before its first checkpoint. Others stay, even if their checkpoints are
 * damaged: then the new run refuses their directory. */
static int clear_failed(const struct sweep_run *run, struct error *err)
{
	SCOPED_FREE char *checkpoints = path_join(run->dir, RUNDIR_CHECKPOINTS);
	size_t count = 0;
	struct collect_found *found = collect_list(checkpoints, &count);
	bool failed = run->state == SWEEP_NEW && count == 0 &&
		      run_file_exists(run->dir, RUNDIR_RECIPE) && file_exists(run->record);

	collect_found_free(found, count);
	return failed ? rundir_reset(run->dir, err) : 0;
}

/* Waits for the end of the process, and passes signals on to it. */
static int await_end(struct process *process)
{
	struct process_status status;
	int signal;

	while (process_wait(process, clock_now() + LOOK_S, &status) == 0)
		while ((signal = stop_take()))
			process_kill(process, signal);
	return status.exited ? status.code : 128 + status.signal;
}

int sweep_run_prepare(const struct sweep_run *run, struct error *err)
{
	SCOPED_FREE char *records = path_parent(run->record);

	if (clear_failed(run, err) < 0 || dir_make(records, err) < 0)
		return -1;
	if (run->snapshot)
		setenv(RUNDIR_SNAPSHOT, run->snapshot, 1);
	return file_write(run->record, run->recipe.data, run->recipe.length, err);
}

/* Returns the command line that starts or resumes the run. */
static struct opt_texts command_line(const struct sweep_run *run, const struct train_flags *flags)
{
	bool resumes = run->state == SWEEP_BEGUN;
	struct opt_texts words = { 0 };

	words_add(&words, "/proc/self/exe");
	words_add(&words, resumes ? "resume" : "run");
	words_add_flag(&words, "--hosts", flags->job.hosts);
	if (!resumes) {
		words_add_flag(&words, "--emulate", flags->job.emulate);
		words_add_flag(&words, "--links", flags->job.links);
		for (size_t i = 0; i < run->set.count; i++)
			words_add_flag(&words, "--set", run->set.values[i]);
		for (size_t i = 0; i < flags->job.env.count; i++)
			words_add_flag(&words, "--env", flags->job.env.values[i]);
		words_add_flag(&words, "--run-dir", run->dir);
	}
	if (!resumes && flags->job.adapts)
		words_add(&words, "--auto");
	if (resumes && flags->allow_changes)
		words_add(&words, "--allow-changes");
	if (flags->common.quiet)
		words_add(&words, "--quiet");
	words_add_flag(&words, "--", resumes ? run->dir : flags->common.operands[0]);
	return words;
}

/* A quiet sweep does not announce its runs. Their logs have only the warnings that were shown. */
static void attribute_warnings(const struct sweep_run *run, const char *log)
{
	size_t count = 0;

	for (; (log = strstr(log, "dstrain: warning: ")); log += strcspn(log, "\n"))
		count++;
	if (count == 1)
		log_warn("the last warning is from '%s'", run->dir);
	else if (count)
		log_warn("the last %zu warnings are from '%s'", count, run->dir);
}

int sweep_run_train(const struct sweep_run *run, const struct train_flags *flags)
{
	SCOPED(opt_texts_release) struct opt_texts words = command_line(run, flags);
	struct process_joining program = { .argv = words.values, .passed = -1 };
	SCOPED_FREE char *path = path_join(run->dir, RUNDIR_LOG);
	SCOPED_BUF struct buf log = { 0 };
	struct process process = { 0 };
	uint64_t earlier_bytes = 0;
	struct error err;
	int status;

	if (sweep_run_prepare(run, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	file_size(&earlier_bytes, path, IGNORE_ERROR);
	if (process_start_joining(&process, &program, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	status = await_end(&process);
	process_release(&process);
	file_read(&log, path, SIZE_MAX / 2, IGNORE_ERROR);
	log_warned_export(buf_text(&log));
	if (flags->common.quiet && log.length > earlier_bytes)
		attribute_warnings(run, log.data + earlier_bytes);
	return status;
}

void sweep_run_release(struct sweep_run *run)
{
	opt_texts_release(&run->set);
	free(run->name);
	free(run->dir);
	free(run->snapshot);
	code_source_release(&run->source);
	free(run->record);
	buf_release(&run->recipe);
	inputs_release(&run->inputs);
	*run = (struct sweep_run){ 0 };
}

/* Runs with the same program have the same file. Caller frees. */
static char *packed_path(const struct sweep_run *run)
{
	const struct code_source *source = &run->source;
	SCOPED_FREE char *program =
		path_join(source->directory, source->program ? source->program : "");
	SCOPED_FREE char *records = path_parent(run->record);
	SCOPED_FREE char *absolute = path_absolute(records);
	char digest[DIGEST_HEX];

	digest_bytes(digest, program, strlen(program));
	return xasprintf("%s/%.16s.snapshot", absolute, digest);
}

static int write_packed(const struct sweep_run *run, struct error *err)
{
	SCOPED_FREE char *records = path_parent(run->record);
	SCOPED_BUF struct buf packed = { 0 };

	if (dir_make(records, err) < 0 || train_snapshot_pack(&run->source, &packed, err) < 0)
		return -1;
	return file_write(run->snapshot, packed.data, packed.length, err);
}

static int check_packed(const struct sweep_run *run, struct error *err)
{
	SCOPED(code_snapshot_release) struct code_snapshot code = { 0 };
	SCOPED_BUF struct buf names = { 0 };
	int status = code_snapshot_unpack(&code, run->snapshot, err);

	if (status == 0 && code_snapshot_compare(&code, &run->source, &names))
		log_warn("the sweep uses the code snapshot taken at its start, without your "
			 "changes to %s; add --allow-changes to use them in the remaining runs, or "
			 "choose another --run-dir",
			 buf_text(&names));
	return status;
}

int sweep_snapshots_prepare(struct sweep_run *runs, size_t count, bool allow_changes,
			    struct error *err)
{
	bool keeps = false;
	int status = 0;

	unsetenv(RUNDIR_SNAPSHOT);
	for (size_t i = 0; i < count; i++)
		keeps |= runs[i].state != SWEEP_NEW && !allow_changes;
	for (size_t i = 0; i < count && status == 0 && runs[i].source.directory; i++) {
		struct sweep_run *run = &runs[i];
		size_t first = 0;

		run->snapshot = packed_path(run);
		while (strcmp(runs[first].snapshot, run->snapshot) != 0)
			first++;
		if (first == i)
			status = keeps && file_exists(run->snapshot) ? check_packed(run, err)
								     : write_packed(run, err);
	}
	return status;
}
