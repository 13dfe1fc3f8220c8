/* Datasets of a worker. The first worker of a host passes the image of parsed data to the others,
 * because the image is not always in the cache. */
#include "runtime/worker/host_data.h"

#include <math.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/control.h"
#include "lib/system/cache_file.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/file_watch.h"
#include "lib/system/log.h"
#include "runtime/agent/cache.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/dataset_image.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/core/mapped.h"
#include "runtime/data/schema/stored.h"
#include "runtime/job/job.h"
#include "runtime/job/job_inputs.h"
#include "runtime/methods/vertical/vertical_census.h"
#include "runtime/transport/fd_socket.h"

#define LOOK_S 0.002 /* interval of attempts to reach the first worker */

/* The answer to the others. Without a file to share, each worker loads the data itself. */
enum reply { ALONE, SHARED };

static int write_splits(void *splits, struct cache_writer *writer, struct error *err)
{
	return dataset_image_write(writer, splits, &(struct opt_texts){ 0 }, err);
}

/* Moves small or synthetic data, which dataset_load leaves in private memory, to an image. */
static int move_to_image(struct dataset *train, struct dataset *test, struct error *err)
{
	struct dataset splits[2] = { *train, *test }, moved[2];
	struct cache_request request = { .write = write_splits, .arg = splits };
	struct cache_file *file;
	int status;

	if (cache_file_open(&file, &request, err) < 0)
		return -1;
	status = dataset_image_map((struct dataset *[]){ &moved[0], &moved[1] }, file->fd, NULL,
				   NULL, err);
	cache_file_close(file);
	if (status < 0)
		return -1;
	dataset_release(train);
	dataset_release(test);
	*train = moved[0];
	*test = moved[1];
	return 0;
}

/* Replies to each of the `others` as soon as it connects. */
static int reply_all(struct fd_socket *listener, uint32_t others, uint8_t reply, int image,
		     struct error *err)
{
	while (others > 0) {
		struct pollfd there = { .fd = listener->fd, .events = POLLIN };
		SCOPED(file_close) int fd = -1;

		poll(&there, 1, -1);
		fd = fd_socket_accept(listener);
		if (fd < 0)
			continue;
		if (fd_socket_pass(fd, &reply, sizeof(reply), &image, 1, err) < 0)
			return -1;
		others--;
	}
	return 0;
}

static int serve(struct fd_socket *listener, uint32_t others, struct dataset *train,
		 struct dataset *test, struct error *err)
{
	if (train->image || move_to_image(train, test, err) == 0)
		return reply_all(listener, others, SHARED, train->files[0].cached->fd, err);
	log_info("cannot share the dataset between ranks, so each rank loads its own copy: %s",
		 err->text);
	return reply_all(listener, others, ALONE, listener->fd,
			 err); /* a message needs a descriptor */
}

static int load_first(const struct control_plan *plan, const struct part *format, uint64_t seed,
		      struct dataset *train, struct dataset *test, struct error *err)
{
	struct fd_socket listener;
	int status;

	if (fd_socket_open_named(&listener, plan->job, plan->host_first, err) < 0)
		return -1;
	status = dataset_load(format, seed, train, test, err);
	if (status == 0)
		status = serve(&listener, plan->host_ranks - plan->ranks, train, test, err);
	fd_socket_close(&listener);
	return status;
}

/* Waits for the answer of the first worker. If that never comes, the orchestrator ends this one. */
static int ask(const struct control_plan *plan, uint8_t *reply, int *image, struct error *err)
{
	int fd, status;

	while ((fd = fd_socket_connect_named(plan->job, plan->host_first, err)) < 0)
		clock_sleep(LOOK_S);
	status = fd_socket_take(fd, reply, sizeof(*reply), image, 1, INFINITY, err);
	file_close(&fd);
	return status == 0
		       ? 0
		       : error_peer(err,
				    "rank %u, which loads the dataset for this host, has exited",
				    (unsigned)plan->host_first);
}

static int load_shared(const struct control_plan *plan, const struct part *format, uint64_t seed,
		       struct dataset *train, struct dataset *test, struct error *err)
{
	SCOPED(file_close) int image = -1;
	uint8_t reply;

	if (!PART_AS(format, struct data_format)->parsed || plan->host_ranks <= plan->ranks)
		return dataset_load(format, seed, train, test, err);
	if (plan->first_rank == plan->host_first)
		return load_first(plan, format, seed, train, test, err);
	if (ask(plan, &reply, &image, err) < 0)
		return -1;
	return reply == ALONE ? dataset_load(format, seed, train, test, err)
			      : dataset_image_map((struct dataset *[]){ train, test }, image, NULL,
						  NULL, err);
}

/* A file that was sent to this host has the path of its copy, and is skipped. */
static int watch_inputs(struct file_watch *watch, const struct control_plan *plan, struct job *job,
			struct error *err)
{
	size_t count;
	SCOPED_FREE struct job_input *inputs = job_inputs_list(job, &count);

	for (size_t i = 0; i < count; i++) {
		if (plan->start_step > 0 && inputs[i].path == job->model_params.init_from)
			continue;
		for (uint32_t k = 0; k < plan->files; k++)
			if (plan->digests[k][0] && strcmp(plan->paths[k], inputs[i].path) == 0 &&
			    file_watch_add(watch, plan->paths[k], plan->digests[k], err) < 0)
				return -1;
	}
	return 0;
}

static void mark_mapped(struct file_watch *watch, const struct dataset *dataset)
{
	for (size_t i = 0; i < dataset->file_count; i++)
		if (dataset->files[i].shared && !dataset->files[i].cached)
			file_watch_mark_mapped(watch, dataset->files[i].length);
}

/* Messages name the user's files, not this host's copies. */
static void name_sources(const struct control_plan *plan, struct host_data *data,
			 struct error *failure)
{
	char **notes[] = { &data->train.notes, &data->test.notes }, *text;

	for (size_t i = 0; i < ARRAY_SIZE(notes); i++) {
		text = *notes[i];
		*notes[i] = text ? cache_name_sources(plan, text) : NULL;
		free(text);
	}
	if (!failure || failure->kind == ERROR_PEER)
		return;
	text = cache_name_sources(plan, failure->text);
	error_set(failure, "%s", text);
	free(text);
}

static int load_recorded(struct host_data *data, const struct control_plan *plan, struct job *job,
			 struct error *err)
{
	struct stored_schema *stored = stored_of(&job->data);
	int status;

	if (stored && plan->schema[0]) {
		stored->schema = data->schema = json_parse(plan->schema, strlen(plan->schema), err);
		if (!data->schema)
			return -1;
	}
	data_use_store(&job->data, plan->store);
	data->inputs = file_watch_new();
	if (watch_inputs(data->inputs, plan, job, err) < 0)
		return -1;
	status = load_shared(plan, &job->data, job->params.seed, &data->train, &data->test, err);
	name_sources(plan, data, status < 0 ? err : NULL);
	/* A change also explains a failure to load. */
	if (file_watch_verify(data->inputs, NULL, err) < 0 || status < 0)
		return -1;
	mark_mapped(data->inputs, &data->train);
	mark_mapped(data->inputs, &data->test);
	return 0;
}

static int watch_own_files(struct file_watch *watch, const struct json *files, struct error *err)
{
	for (size_t i = 0; i < json_size(files); i++)
		if (file_watch_add(watch, json_get_text(json_at(files, i), "path"),
				   json_get_text(json_at(files, i), "sha256"), err) < 0)
			return -1;
	return 0;
}

static int load_columns(struct host_data *data, struct job *job, const char *host,
			struct error *err)
{
	const struct json *census = data->schema;

	stored_of(&job->data)->schema = json_get(json_get(census, "schemas"), host);
	if (census_join(&data->join, job, json_get(json_get(census, "matched"), host), err) < 0)
		return -1;
	return dataset_load_uncached(&job->data, job->params.seed, &data->train, &data->test, err);
}

/* A probe times each host alone. */
static int describe_hosts(struct host_data *data, const struct control_plan *plan,
			  const struct job *job, const char *host, struct error *err)
{
	const struct json *census = data->schema;

	if (plan->probe[0])
		return 0;
	if (!job_method(job)->joins_tables)
		data->pooled = census_pool(census, census_host(census, host), &data->train,
					   job->loader_params.min_count);
	else if (census_pool_columns(&data->pooled, census, host, &data->join, err) < 0)
		return -1;
	data->train.pooled = data->pooled;
	data->train.min_count = job->loader_params.min_count;
	return 0;
}

/* Loads the files that the census of the plan lists for `host`. */
static int load_own(struct host_data *data, const struct control_plan *plan, struct job *job,
		    const char *host, struct error *err)
{
	const struct json *census, *entry, *files;
	int status;

	census = data->schema = json_parse(plan->schema, strlen(plan->schema), err);
	entry = census_host(census, host);
	files = json_get(entry, "files");
	if (!entry)
		return error_set(err, "data.where: hosts can be used only by `dstrain run`");
	if (census_use_files(&data->own, job, files, err) < 0)
		return -1;
	stored_of(&job->data)->schema = json_get(census, "schema");
	stored_of(&job->data)->agreed = true; /* as in the census, whose conversion is reused */
	data->inputs = file_watch_new();
	if (watch_inputs(data->inputs, plan, job, err) < 0 ||
	    watch_own_files(data->inputs, data->own.files, err) < 0)
		return -1;
	status = job_method(job)->joins_tables ? load_columns(data, job, host, err)
					       : load_shared(plan, &job->data, job->params.seed,
							     &data->train, &data->test, err);
	if (status < 0 && err->kind != ERROR_PEER)
		census_redact_join(&data->join, data->own.files, plan->schema, err);
	if (file_watch_verify(data->inputs, NULL, err) < 0 || status < 0)
		return -1;
	if (data->train.count != json_get_count(json_get(entry, "train"), "samples", 0) ||
	    data->test.count != json_get_count(json_get(entry, "test"), "samples", 0))
		return error_set(err,
				 "the number of samples has changed since the host reported it");
	mark_mapped(data->inputs, &data->train);
	mark_mapped(data->inputs, &data->test);
	return describe_hosts(data, plan, job, host, err);
}

int host_data_load(struct host_data *data, const struct control_plan *plan, struct job *job,
		   host_data_name *name, void *arg, struct error *err)
{
	return job_data_on_hosts(job) ? load_own(data, plan, job, name(arg), err)
				      : load_recorded(data, plan, job, err);
}

void host_data_release(struct host_data *data)
{
	census_pool_free(data->pooled);
	table_join_release(&data->join);
	dataset_release(&data->train);
	dataset_release(&data->test);
	census_inputs_release(&data->own);
	json_free(data->schema);
	file_watch_free(data->inputs);
	*data = (struct host_data){ 0 };
}
