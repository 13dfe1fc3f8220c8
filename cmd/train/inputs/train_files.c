/* The files that the workers of a run need, and their record in the run directory. */
#include "cmd/train/inputs/train_files.h"

#include <string.h>

#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/train/inputs/train_census.h"
#include "cmd/train/inputs/train_directory.h"
#include "cmd/train/inputs/train_environment.h"
#include "cmd/train/inputs/train_inputs.h"
#include "cmd/train/inputs/train_snapshot.h"
#include "cmd/train/state/train.h"
#include "lib/base/scoped.h"
#include "lib/provision/connection/routes.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/data/chat.h"
#include "runtime/data/core/data.h"
#include "runtime/gpu/device.h"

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
	if (train_snapshot_select(train, err) < 0 || train_environment_select(train, err) < 0)
		return -1;
	return train->snapshot.source.directory ? train_directory_add(train, err) : 0;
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

int train_record(struct train *train, struct error *err)
{
	SCOPED_BUF struct buf recipe = { 0 };
	SCOPED_BUF struct buf hosts = { 0 };

	if (!roles[train->role].records)
		return 0;
	settings_print(&train->load->resolved, &recipe);
	hosts_print(train->subset.all.count ? &train->subset.all : &train->hosts, &hosts);
	if (store_prepared(train, err) == 0 &&
	    rundir_record(&train->rundir, &recipe, &hosts, err) == 0 &&
	    train_snapshot_record(train, err) == 0 &&
	    environment_save(&train->files.environment, train->rundir.path, err) == 0 &&
	    train_inputs_record(train, err) == 0 && train_census_record(train, err) == 0)
		return 0;
	if (!train->begun)
		return -1;
	log_warn("%s", err->text); /* the first attempt has recorded the run */
	return 0;
}
