/* Runs a checked job on hosts to its end and prints its summary, for `run` and `resume`. */
#include "cmd/train/train.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/network_flags.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/train/auto/train_replay.h"
#include "cmd/train/changes.h"
#include "cmd/train/detach.h"
#include "cmd/train/elastic.h"
#include "cmd/train/summary.h"
#include "cmd/train/train_census.h"
#include "cmd/train/train_directory.h"
#include "cmd/train/train_environment.h"
#include "cmd/train/train_inputs.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/shell.h"
#include "lib/metrics/metrics.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/notify.h"
#include "lib/rundir/progress.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/runs.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/data/chat.h"
#include "runtime/data/core/data.h"
#include "runtime/gpu/device.h"

static void print_detached(const struct train_flags *flags, const char *run_dir)
{
	struct json *json = json_object_new();

	json_add_text(json, "run_dir", run_dir);
	if (flags->common.json)
		output_json(json);
	else
		printf("%s\n", run_dir);
	log_info("the run has started in the background; to watch it: dstrain attach %s; to stop "
		 "it: dstrain stop %s",
		 shell_path(run_dir).text, shell_path(run_dir).text);
	json_free(json);
}

bool train_detach(const struct train_flags *flags, int *status)
{
	struct error err;
	char *run_dir;
	int left;

	if (!flags->detach || flags->dry_run)
		return false;
	left = detach_fork(status, &run_dir, &err);
	if (left < 0) {
		log_error("%s", err.text);
		*status = EXIT_FAILED;
	} else if (left > 0 && run_dir) {
		print_detached(flags, run_dir);
	}
	free(run_dir);
	return left != 0;
}

int train_hosts(struct train *train, const char *fallback, struct error *err)
{
	const char *spec = train->flags->job.hosts ? train->flags->job.hosts : fallback;

	if (network_flags_hosts(&train->hosts, spec, err) < 0)
		return -1;
	if (train->flags->orphans_s > 0 && !train->flags->job.ranks)
		return error_set(err, "--orphans requires an elastic run; add --ranks 1..%zu",
				 hosts_slots(&train->hosts));
	if ((!train->flags->job.ranks &&
	     job_load_fits(train->load, hosts_slots(&train->hosts), err) < 0) ||
	    train_replay_open(train, err) < 0 || train_subset_open(train, err) < 0)
		return -1;
	return train->flags->job.ranks ? elastic_open(train, err) : 0;
}

/* True if files have to be sent. */
static bool needs_upload(const struct train *train)
{
	return train->elastic ? elastic_remote(train->elastic) : hosts_remote(&train->hosts);
}

/* Adds the directory of the user's program. */
static int add_directory(struct train *train, struct error *err)
{
	if (train_snapshot_select(train, err) < 0 || train_environment_select(train, err) < 0)
		return -1;
	if (!train->snapshot.source.directory || !needs_upload(train))
		return 0;
	return train_directory_add(train, err);
}

static int add_input(struct train *train, const struct input_file *input, struct error *err)
{
	const struct part *data = &train->load->job.data;
	const struct data_format *format = PART_AS(data, struct data_format);
	struct cache_file *prepared = NULL;

	if (format && format->prepare && (needs_upload(train) || format->store) &&
	    strncmp(input->key, "data.", strlen("data.")) == 0 &&
	    format->prepare(data->params, input->path, &prepared, err) < 0)
		return -1;
	return provision_add_input(&train->files, input, prepared, err);
}

int train_files(struct train *train, struct error *err)
{
	struct job *job = &train->load->job;
	const struct device *device = PART_AS(&job->device, struct device);
	size_t count;
	char ***fields = job_files(job, &count);
	int status = job_record_collect(&train->inputs, train->load, err);

	if (status == 0)
		status = provision_collect(&train->files, NULL, 0, needs_upload(train), err);
	for (size_t i = 0; i < train->inputs.count && status == 0; i++)
		status = add_input(train, &train->inputs.files[i], err);
	for (size_t i = 0; i < count && status == 0; i++)
		if (fields[i] != &job->script.file) /* it is in the directory */
			status = provision_add_file(&train->files, *fields[i], needs_upload(train),
						    err);
	train->files.links = &train->plan.rank_plan.links;
	if (train->rundir.path && !train->files.store) /* the run is being resumed */
		train->files.store = rundir_file(&train->rundir, RUNDIR_TOKENS);
	train->files.ports = job->params.port;
	train->files.uses_gpus = device && device->has_gpus;
	train->files.needs_gpus = device && device->needs_gpus;
	if (status == 0)
		status = add_directory(train, err);
	free(fields);
	return status;
}

void train_find_checkpoint(struct train *train, struct error *why)
{
	train->restore_dir = rundir_newest_checkpoint(train->rundir.path, &train->restore, why);
}

void train_continue(struct train *train)
{
	struct error none;

	if (train->saved_step == train->restore.step)
		return;
	manifest_release(&train->restore);
	free(train->restore_dir);
	train_find_checkpoint(train, &none);
}

/* Later commands read this copy of data.template. An equal copy is left alone, because it may be in
 * use as an input. */
static int store_template(const struct train *train, struct error *err)
{
	const char *path = chat_template_path(&train->load->job.data);
	char *copy = rundir_file(&train->rundir, RUNDIR_TEMPLATE);
	struct buf text = { 0 }, stored = { 0 };
	struct error absent;
	int status = path ? file_read(&text, path, SIZE_MAX / 2, err) : 0;

	if (path && status == 0 &&
	    (file_read(&stored, copy, SIZE_MAX / 2, &absent) < 0 ||
	     strcmp(buf_text(&stored), buf_text(&text)) != 0))
		status = file_write(copy, buf_text(&text), text.length, err);
	buf_release(&stored);
	buf_release(&text);
	free(copy);
	return status;
}

/* Saves the prepared inputs that could not be reproduced. Local workers read these copies. */
static int store_prepared(struct train *train, struct error *err)
{
	const struct part *data = &train->load->job.data;
	const struct data_format *format = PART_AS(data, struct data_format);
	struct provision_files *files = &train->files;

	if (!format || !format->store || train->inputs_recorded)
		return 0;
	if (!files->store)
		files->store = rundir_file(&train->rundir, RUNDIR_TOKENS);
	data_use_store(data, files->store);
	for (const struct provision_file *f = files->entries; f < files->entries + files->count;
	     f++)
		if (f->prepared &&
		    format->store(data->params, f->path, f->prepared, files->store, err) < 0)
			return -1;
	return store_template(train, err);
}

int train_record(struct train *train, struct error *err)
{
	struct buf recipe = { 0 }, hosts = { 0 };
	int status;

	settings_print(&train->load->resolved, &recipe);
	hosts_print(train->subset.all.count ? &train->subset.all : &train->hosts, &hosts);
	status = store_prepared(train, err);
	if (status == 0)
		status = rundir_record(&train->rundir, &recipe, &hosts, err);
	if (status == 0)
		status = train_snapshot_record(train, err);
	if (status == 0)
		status = environment_save(&train->files.environment, train->rundir.path, err);
	if (status == 0)
		status = train_inputs_record(train, err);
	if (status == 0 && train->load->census)
		status = run_file_write_json(train->rundir.path, RUNDIR_CENSUS, train->load->census,
					     err);
	buf_release(&recipe);
	buf_release(&hosts);
	return status;
}

int train_finish(struct train *train, struct summary *summary, struct collect *collect)
{
	struct json *result;

	if (rundir_check(&train->rundir, &train->gone) < 0) {
		summary->end = SUPERVISE_FAILED;
		summary->why = &train->gone;
		summary->checkpoint_step = 0;
	}
	if (collect)
		collect_abandon(collect); /* it may have filled the disk */
	result = train_result(train, summary);
	progress_hide();
	if (train->flags->common.json) {
		output_json(result);
	} else if (summary->end == SUPERVISE_DONE && !train->flags->common.quiet) {
		summary_print(result);
		changes_print(result);
	}
	summary_log(result);
	if (summary->end == SUPERVISE_DONE)
		train_advice_end(train, &summary->totals);
	train_inputs_warn(train,
			  summary->end == SUPERVISE_FAILED || summary->end == SUPERVISE_LOST);
	train_close(train, result);
	return summary->exit_status;
}

void train_release(struct train *train)
{
	control_server_close(train->server, NULL);
	metrics_close(train->metrics, NULL);
	elastic_free(train->elastic); /* it has the hosts */
	train_subset_release(train);
	provision_files_release(&train->files);
	inputs_release(&train->inputs);
	json_free(train->census);
	json_free(train->owners);
	input_history_release(&train->history);
	train_snapshot_release(train);
	rundir_release(&train->rundir);
	train_plan_release(&train->plan);
	json_free(train->layout.record);
	train_auto_release(&train->adaptive);
	train_advice_release(&train->advice);
	progress_totals_release(&train->totals);
	manifest_release(&train->restore);
	free(train->restore_dir);
	if (train->result && train->flags->notify)
		notify(train->flags->notify, train->result);
	json_free(train->result);
	*train = (struct train){ 0 };
}
