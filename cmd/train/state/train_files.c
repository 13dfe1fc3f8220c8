/* The files that the workers of a run need, and their record in the run directory. */
#include "cmd/train/state/train_files.h"

#include <string.h>

#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/train/inputs/train_census.h"
#include "cmd/train/inputs/train_directory.h"
#include "cmd/train/inputs/train_environment.h"
#include "cmd/train/inputs/train_inputs.h"
#include "cmd/train/inputs/train_memory.h"
#include "cmd/train/inputs/train_snapshot.h"
#include "cmd/train/inputs/train_unsent.h"
#include "cmd/train/state/train.h"
#include "lib/base/scoped.h"
#include "lib/provision/connection/routes.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/data/chat.h"
#include "runtime/data/core/data.h"
#include "runtime/gpu/device.h"

struct inputs_env train_files_env(struct train *train)
{
	return (struct inputs_env){ .flags = train->flags,
				    .load = train->load,
				    .hosts = &train->hosts,
				    .members = train->elastic ? &train->pool->members : NULL,
				    .run_dir = train->rundir.path,
				    .inputs = &train->inputs,
				    .files = &train->files };
}

/* Includes the hosts that do not train now. */
static void name_secrets(struct train *train)
{
	struct secret_files *secrets = &train->files.secrets;
	struct hosts members = { 0 };

	if (train->elastic)
		members = members_hosts(&train->pool->members);
	secret_files_add(secrets, train->flags->job.hosts, SECRECY_HOSTS);
	secret_files_add(secrets, train->load->job.params.hosts, SECRECY_HOSTS);
	secret_files_add_hosts(secrets, &train->hosts);
	secret_files_add_hosts(secrets, &train->subset.all);
	secret_files_add_hosts(secrets, &members);
	free(members.entries);
}

static int add_directory(struct train *train, struct error *err)
{
	const struct job *job = &train->load->job;
	struct program_inputs *inputs = &train->program_inputs;

	if (program_inputs_find(inputs, &job->params.inputs, train->snapshot.source.directory,
				err) < 0)
		return -1;
	if (!train_is_remote(train))
		return 0;
	name_secrets(train);
	if (train_directory_add(&train->files, inputs, &train->snapshot, err) < 0)
		return -1;
	train_unsent_log(&train->files, &job->launch.command);
	return 0;
}

static int add_input(struct train *train, const struct input_file *input, struct error *err)
{
	const struct part *data = &train->load->job.data;
	const struct data_format *format = PART_AS(data, struct data_format);
	struct cache_file *prepared = NULL;

	if (format && format->prepare && (train_is_remote(train) || format->store) &&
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
	SCOPED_FREE char ***fields = job_files(job, &count);
	struct inputs_env env = train_files_env(train);
	bool uploads = train_is_remote(train);

	if (job_record_collect(&train->inputs, train->load, err) < 0 ||
	    provision_collect(&train->files, uploads, err) < 0)
		return -1;
	for (size_t i = 0; i < train->inputs.count; i++)
		if (add_input(train, &train->inputs.files[i], err) < 0)
			return -1;
	for (size_t i = 0; i < count; i++)
		if (fields[i] != &job->script.file /* it is in the directory */ &&
		    provision_add_file(&train->files, *fields[i], uploads, err) < 0)
			return -1;
	train->files.links = &train->plan.rank_plan.links;
	if (train->rundir.path && !train->files.store) /* the run is being resumed */
		train->files.store = rundir_file(&train->rundir, RUNDIR_TOKENS);
	train->files.variables = train->variables;
	train->files.ports = job->params.port;
	train->files.routes = routes_new(job_load_is_encrypted(train->load));
	train->files.uses_gpus = device && device->has_gpus;
	train->files.needs_gpus = device && device->needs_gpus;
	if (train_snapshot_select(&train->snapshot, &env, err) < 0 ||
	    train_environment_select(&env, err) < 0)
		return -1;
	return train->snapshot.source.directory ? add_directory(train, err) : 0;
}

int train_files_resume(struct train *train, struct error *err)
{
	struct resumption past = { &train->history, &train->restore, train->restore_dir,
				   &train->stores };
	struct inputs_env env = train_files_env(train);

	if (train_files(train, err) < 0 || train_inputs_resume(&past, &env, err) < 0)
		return -1;
	return train_census_open(&env, err);
}

int train_files_admit(void *train, const struct host_sessions *sessions, struct error *err)
{
	struct inputs_env env = train_files_env(train);

	return train_memory_admit(&env, sessions, err);
}

void train_files_add_result(const struct train *train, struct json *result)
{
	if (input_history_overlaps(&train->history, &train->inputs, IGNORE_ERROR))
		json_add_bool(result, "test_may_overlap_train", true);
	json_copy_member(result, train->load->census, "unmatched");
	json_copy_member(result, train->load->census, "dropped");
}

/* Later commands read this copy of data.template. An equal copy is left alone, because it may be in
 * use as an input. */
static int store_template(const struct train *train, struct error *err)
{
	const char *path = chat_template_path(&train->load->job.data);
	SCOPED_FREE char *copy = rundir_file(&train->rundir, RUNDIR_TEMPLATE);
	SCOPED_BUF struct buf text = { 0 }, stored = { 0 };

	if (!path)
		return 0;
	if (file_read(&text, path, SIZE_MAX / 2, err) < 0)
		return -1;
	if (file_read(&stored, copy, SIZE_MAX / 2, IGNORE_ERROR) == 0 &&
	    strcmp(buf_text(&stored), buf_text(&text)) == 0)
		return 0;
	return file_write(copy, buf_text(&text), text.length, err);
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

/* An elastic run may start after its newest checkpoint, with adopted workers, and may later fall
 * back to that checkpoint. */
static int record_inputs(struct train *train, struct error *err)
{
	struct input_history *history = &train->history;
	uint64_t step = train->restore.step;

	if (train->inputs_recorded && step >= train->inputs.from_step)
		return 0;
	if (!train->inputs_recorded && history->count == 0 &&
	    job_record_metadata(&train->inputs, train->load, err) < 0)
		return -1;
	if (!train->inputs_recorded)
		train_snapshot_inputs(&train->snapshot, &train->inputs);
	train->inputs_recorded = true;
	train->inputs.from_step = step;
	while (history->count > 1 && input_history_last(history)->from_step >= step)
		inputs_release(&history->versions[--history->count]);
	if (train->inputs.count || train->history.count)
		input_history_add(&train->history, &train->inputs);
	return input_history_write(&train->history, train->rundir.path, err);
}

int train_record(struct train *train, struct error *err)
{
	struct inputs_env env = train_files_env(train);
	SCOPED_BUF struct buf recipe = { 0 };
	SCOPED_BUF struct buf hosts = { 0 };

	if (!roles[train->role].records)
		return 0;
	settings_print(&train->load->resolved, &recipe);
	hosts_print(train->subset.all.count ? &train->subset.all : &train->hosts, &hosts);
	if (store_prepared(train, err) == 0 &&
	    rundir_record(&train->rundir, &recipe, &hosts, err) == 0 &&
	    train_snapshot_record(&train->snapshot, &env, err) == 0 &&
	    environment_save(&train->files.environment, train->rundir.path, err) == 0 &&
	    record_inputs(train, err) == 0 && train_census_record(&env, err) == 0)
		return 0;
	if (!train->begun)
		return -1;
	log_warn("%s", err->text); /* the first attempt has recorded the run */
	return 0;
}
