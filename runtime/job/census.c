/* The census of a run whose data stays on its hosts. */
#include "runtime/job/census.h"

#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/system/cache_file.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/file_watch.h"
#include "lib/system/spool.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/core/pooled.h"
#include "runtime/data/core/statistics.h"
#include "runtime/job/job.h"

/* Another kind of shards stays, and is reported as a conflict. */
void census_read_job(struct job *job)
{
	if (job_data_on_hosts(job) && job->data.entry && job->shard.kind == SHARD_IID)
		job->shard.kind = SHARD_HOSTS;
}

static void census_use_row(void *arg, const char *prefix, const struct opt *row, void *params)
{
	const struct json *files = arg;
	struct opt_texts *paths = (struct opt_texts *)(void *)((char *)params + row->offset);

	if (strcmp(prefix, "data") != 0 || row->type != OPT_PATHS)
		return;
	while (paths->count)
		free(paths->values[--paths->count]);
	paths->values = xrealloc(paths->values, json_size(files), sizeof(*paths->values));
	for (size_t i = 0; i < json_size(files); i++)
		if (strcmp(json_get_text(json_at(files, i), "key") + strlen("data."), row->key) ==
		    0)
			paths->values[paths->count++] =
				xstrdup(json_get_text(json_at(files, i), "path"));
}

bool census_has_grown(const struct json *file)
{
	uint64_t bytes;

	return file_size(&bytes, json_get_text(file, "path"), IGNORE_ERROR) == 0 &&
	       bytes > json_get_count(file, "bytes", UINT64_MAX);
}

/* Copies the bytes of a file that the census has covered. */
static int census_copy_file(void *file, struct cache_writer *writer, struct error *err)
{
	const char *path = json_get_text(file, "path");
	uint64_t left = json_get_count(file, "bytes", 0);
	FILE *from = fopen(path, "rbe");
	char piece[1 << 16], hex[DIGEST_HEX];
	struct digest *digest;
	size_t got;
	int status = 0;

	if (!from)
		return error_set(err, "cannot read '%s': %s", path, strerror(errno));
	digest = digest_begin();
	while (status == 0 && (got = fread(piece, 1, numbers_min(left, sizeof(piece)), from)) > 0) {
		digest_add(digest, piece, got);
		status = spool_append(cache_output(writer), piece, got, err);
		left -= got;
	}
	fclose(from);
	digest_end(digest, hex);
	if (status == 0 && strcmp(hex, json_get_text(file, "sha256")) != 0)
		return error_set(err, FILE_CHANGED, path);
	return status;
}

/* Tables that are joined by their IDs never enter the cache. */
static int census_use_copy(struct census_inputs *inputs, const struct job *job, struct json *file,
			   struct error *err)
{
	uint64_t bytes = json_get_count(file, "bytes", 0);
	const char *key = job_method(job)->joins_tables ? NULL : json_get_text(file, "sha256");
	struct cache_request request = { .key = key,
					 .name = json_get_text(file, "path"),
					 .estimate = bytes,
					 .keep = bytes >= CACHE_SMALL_BYTES,
					 .write = census_copy_file,
					 .arg = file };

	inputs->copies = xgrow(inputs->copies, inputs->count, sizeof(*inputs->copies));
	if (cache_file_open(&inputs->copies[inputs->count], &request, err) < 0)
		return -1;
	json_add_text(file, "source", request.name);
	json_add_text(file, "path", inputs->copies[inputs->count++]->path);
	return 0;
}

int census_use_files(struct census_inputs *inputs, struct job *job, const struct json *files,
		     struct error *err)
{
	inputs->files = json_array_new();
	for (size_t i = 0; i < json_size(files); i++) {
		struct json *file = json_clone(json_at(files, i));

		json_add(inputs->files, NULL, file);
		if (census_has_grown(file) && census_use_copy(inputs, job, file, err) < 0)
			return -1;
	}
	job_rows(job, census_use_row, inputs->files);
	return 0;
}

void census_inputs_release(struct census_inputs *inputs)
{
	for (size_t i = 0; i < inputs->count; i++)
		cache_file_close(inputs->copies[i]);
	free(inputs->copies);
	json_free(inputs->files);
	*inputs = (struct census_inputs){ 0 };
}

#define DETAILS "for details, run `dstrain check RECIPE --set data.where=here` on that host"

static int describe_row(const char *path, enum error_kind kind, const struct error_location *at,
			bool names_columns, struct error *err)
{
	if (kind == ERROR_CLASS)
		error_set(err, "its label is not an agreed class; a class must have data.min_count "
			       "training rows on at least one host");
	else if (kind == ERROR_NO_VALUE)
		error_set(err, "a value is missing; set data.missing");
	else if (names_columns && at->column[0])
		error_set(err,
			  "invalid row; column '%s' has an invalid value; correct it, or add the "
			  "column to data.categorical or data.omit; " DETAILS,
			  at->column);
	else
		error_set(err, "invalid row; " DETAILS);
	return at->line ? error_prefix_line(err, path, at->line)
			: error_prefix(err, "'%s': sample %zu", path, at->sample);
}

static int describe_file(const char *path, enum error_kind kind, const char *column,
			 const char *known, struct error *err)
{
	if (kind == ERROR_NO_PACKAGE)
		return error_set(err,
				 "reading '%s' needs the Python package pyarrow on this host, "
				 "because the data stays there; install it with `python3 -m pip "
				 "install pyarrow`, or convert the file to CSV on the host",
				 path);
	if (kind == ERROR_NO_COLUMN && column[0] && strstr(known, column))
		return error_file(err, path, "has no column '%s'", column);
	if (kind == ERROR_NO_HEADER)
		return error_file(err, path,
				  ": column names are disclosed only if the first line is known "
				  "to be a header; set data.label to the name of the label column, "
				  "or set data.header: no");
	if (kind == ERROR_SHAPE)
		return error_file(err, path,
				  "differs from the other files in sample shape or dtype");
	return error_file(err, path, "is invalid or does not match the other files; " DETAILS);
}

int census_redact(const struct json *files, const char *known, bool names_columns,
		  struct error *err)
{
	const struct error_location at = err->at;

	for (size_t i = 0; i < json_size(files); i++) {
		const char *path = json_get_text(json_at(files, i), "path");
		const char *name = json_get_text_or(json_at(files, i), "source", path);

		if (strcmp(at.file, path) != 0)
			continue;
		if (at.line || at.sample)
			return describe_row(name, err->kind, &at, names_columns, err);
		return describe_file(name, err->kind, at.column, known, err);
	}
	return error_set(err, "cannot read the data; " DETAILS);
}

static struct json *census_split(const struct dataset *data, size_t least, size_t least_of_class)
{
	struct json *json = json_object_new();
	size_t warnings = 0;

	for (const char *at = data->notes; at && *at; at++)
		warnings += *at == '\n';
	json_add_count(json, "samples", data->count);
	json_add_count(json, "warnings", warnings);
	if (data->classes)
		json_add(json, "classes", statistics_of_classes(data, least_of_class));
	else if (data->count)
		json_add(json, "targets", statistics_of_targets(data, least));
	return json;
}

/* The class counts of the test split are exact, because every evaluation reports them. */
int census_count(struct json *host, const struct job *job, struct error *err)
{
	size_t least = job->loader_params.min_count;
	SCOPED(dataset_release) struct dataset train = { 0 }, test = { 0 };

	if ((job_method(job)->joins_tables ? dataset_load_uncached : dataset_load)(
		    &job->data, job->params.seed, &train, &test, err) < 0)
		return -1;
	json_add(host, "train", census_split(&train, least, least));
	json_add(host, "test", census_split(&test, least, 1));
	return 0;
}

const struct json *census_host(const struct json *census, const char *name)
{
	return json_get(json_get(census, "hosts"), name);
}

static size_t census_class_count(const struct json *hosts, const char *split, size_t class)
{
	size_t count = 0;

	for (size_t i = 0; i < json_size(hosts); i++)
		count += json_count(
			json_at(json_get(json_get(json_at(hosts, i), split), "classes"), class), 0);
	return count;
}

static void census_pool_classes(struct pooled *pooled, const struct json *hosts, size_t classes)
{
	size_t *counts = pooled->class_counts = xcalloc(classes, sizeof(*counts)), most = 0;

	for (size_t i = 0; i < classes; i++) {
		counts[i] = census_class_count(hosts, "train", i);
		most = counts[i] > counts[most] ? i : most;
	}
	pooled->majority.class = most;
	if (pooled->test_samples)
		pooled->majority.accuracy = (double)census_class_count(hosts, "test", most) /
					    (double)pooled->test_samples;
}

static void census_pool_targets(struct pooled *pooled, const struct json *hosts, double scale)
{
	struct statistics train = { 0 }, test = { 0 };

	for (size_t i = 0; i < json_size(hosts); i++) {
		statistics_add(&train, json_get(json_get(json_at(hosts, i), "train"), "targets"));
		statistics_add(&test, json_get(json_get(json_at(hosts, i), "test"), "targets"));
	}
	if (test.count == 0)
		return;
	pooled->label_variance = test.squares / test.count * scale;
	pooled->mean_loss = pooled->label_variance + pow(test.mean - train.mean, 2) * scale;
}

struct pooled *census_pool(const struct json *census, const struct json *host,
			   const struct dataset *train, size_t least)
{
	const struct json *hosts = json_get(census, "hosts");
	struct pooled *pooled = xcalloc(1, sizeof(*pooled));
	size_t world = 0;

	pooled->samples = json_get_count(census, "samples", 0);
	pooled->majority.accuracy = pooled->mean_loss = pooled->label_variance = NAN;
	for (size_t i = 0; i < json_size(hosts); i++) {
		const struct json *entry = json_at(hosts, i);
		size_t ranks = json_get_count(entry, "ranks", 1);
		size_t samples = json_get_count(json_get(entry, "train"), "samples", 0);
		size_t tests = json_get_count(json_get(entry, "test"), "samples", 0);

		if (entry == host) {
			pooled->host_first = world;
			pooled->host_ranks = ranks;
			pooled->test_here = tests;
			pooled->test_ranks = tests < least ? 1 : numbers_min(ranks, tests / least);
		}
		pooled->test_samples += tests;
		pooled->sizes = xrealloc(pooled->sizes, world + ranks, sizeof(*pooled->sizes));
		for (size_t k = 0; k < ranks; k++)
			slice_start(samples, ranks, k, &pooled->sizes[world++]);
	}
	if (train->classes)
		census_pool_classes(pooled, hosts, train->classes);
	else
		census_pool_targets(pooled, hosts, dataset_loss_scale(train));
	return pooled;
}

void census_pool_free(struct pooled *pooled)
{
	if (!pooled)
		return;
	free(pooled->sizes);
	free(pooled->columns.inputs);
	free(pooled->class_counts);
	free(pooled);
}
