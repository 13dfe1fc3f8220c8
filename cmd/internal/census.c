/*
 * The service `census`: reports aggregates of a host's own data. A request without a schema asks
 * for the summary from which the hosts agree on one, and a request with a schema asks for the
 * sample counts. If the hosts hold different columns, a request with a key comes first, and asks
 * for the digests of the IDs. If a request has the host's earlier "files", the reply leaves out
 * what has been appended to them.
 */
#include "cmd/internal/census.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "cmd/recipe/file_pattern.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/digest_cache.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"
#include "lib/system/log.h"
#include "runtime/agent/service.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/schema/stored.h"
#include "runtime/data/table/table_join.h"
#include "runtime/job/census.h"
#include "runtime/job/job.h"
#include "runtime/job/job_read.h"
#include "runtime/methods/vertical/vertical_census.h"

struct census_files {
	struct json *list;
	const struct json *earlier; /* list; may be NULL */
	struct file_pattern_rules rules;
	int status;
	struct error *err;
};

static int census_add_file(struct census_files *files, const char *key, const char *name)
{
	const struct json *was = json_at(files->earlier, json_size(files->list));
	SCOPED_FREE char *path = path_absolute(name);
	char digest[DIGEST_HEX];
	struct file_stamp stamp;
	struct json *file;

	if (was && strcmp(json_get_text(was, "path"), path) == 0 && census_has_grown(was)) {
		file = json_clone(was); /* census_use_files verifies the earlier part */
		json_add_bool(file, "appended", true);
	} else if (digest_cached(digest, &stamp, path, files->err) == 0) {
		file = json_object_new();
		json_add_text(file, "key", key);
		json_add_text(file, "path", path);
		json_add_count(file, "bytes", stamp.bytes);
		json_add_text(file, "sha256", digest);
	} else {
		return error_prefix(files->err, "%s", key);
	}
	json_add(files->list, NULL, file);
	return 0;
}

static void census_find_row(void *arg, const char *prefix, const struct opt *row, void *params)
{
	struct opt_texts *paths = (struct opt_texts *)(void *)((char *)params + row->offset);
	struct census_files *files = arg;
	SCOPED_FREE char *key = NULL;

	if (strcmp(prefix, "data") != 0 || row->type != OPT_PATHS)
		return;
	key = xasprintf("data.%s", row->key);
	if (files->status == 0 && file_pattern_expand(paths, &files->rules, files->err) < 0)
		files->status = error_prefix(files->err, "%s", key);
	for (size_t i = 0; i < paths->count && files->status == 0; i++)
		files->status = census_add_file(files, key, paths->values[i]);
}

static int census_enter(struct json *reply, const char *directory, struct error *err)
{
	SCOPED_FREE char *path = path_expand(directory ? directory : "."), *entered = NULL;
	int status = chdir(path);

	if (status < 0)
		error_set(err, "cannot open data_dir '%s': %s", path, strerror(errno));
	entered = getcwd(NULL, 0);
	json_add_text(reply, "directory", entered);
	return status;
}

static int census_check_size(const struct json *split, const char *name, size_t least,
			     struct error *err)
{
	size_t samples = json_get_count(split, "samples", 0);

	if (samples == 0 || samples >= 2 * least)
		return 0;
	return error_set(
		err,
		"it has fewer than %zu %s rows, so aggregates could reveal single rows; add "
		"rows, leave the host out, or lower data.min_count",
		2 * least, name);
}

static void census_add_digests(struct json *reply, const struct table_join *join)
{
	struct json *digests = json_add_object(reply, "digests"), *dropped = json_object_new();

	json_add_text(digests, "train", join->digests[DATA_TRAIN]);
	json_add_text(digests, "test", join->digests[DATA_TEST]);
	json_add_count(dropped, "train", join->dropped[DATA_TRAIN]);
	json_add_count(dropped, "test", join->dropped[DATA_TEST]);
	json_add(reply, "dropped", dropped);
}

static int census_summarise(struct json *reply, const struct job *job,
			    const struct table_join *join, const char *known, struct error *err)
{
	const struct data_format *format = PART_AS(&job->data, struct data_format);
	size_t least = job->loader_params.min_count;
	struct json *summary;

	if (format->summarise(job->data.params, job->params.seed, least, &summary, err) < 0)
		return census_redact_join(join, json_get(reply, "files"), known, err);
	if (join->key) {
		census_add_digests(reply, join);
		return 0;
	}
	json_add(reply, "summary", summary);
	return census_check_size(summary, "training", least, err);
}

/* Makes the job read the files that its patterns match here. Lists them in `reply`. */
static int census_find_files(struct json *reply, struct census_inputs *inputs, struct job *job,
			     const struct json *earlier, struct error *err)
{
	struct census_files files = { .list = json_array_new(),
				      .earlier = earlier,
				      .rules = file_pattern_rules(job),
				      .err = err };
	SCOPED_BUF struct buf warnings = { 0 };

	files.rules.warnings = &warnings;
	job_rows(job, census_find_row, &files);
	json_add(reply, "files", files.list);
	if (warnings.length)
		json_add_bool(reply, "mixes_splits", true);
	return files.status < 0 ? -1 : census_use_files(inputs, job, files.list, err);
}

/* Derives the schema from this table alone, without its rare categories. */
static int census_own_schema(struct json **out, const struct job *job, struct error *err)
{
	const struct data_format *format = PART_AS(&job->data, struct data_format);
	struct json *summary;
	SCOPED_JSON struct json *summaries = NULL;

	if (format->summarise(job->data.params, job->params.seed, job->loader_params.min_count,
			      &summary, err) < 0)
		return -1;
	summaries = json_object_new();
	json_add(summaries, "local", summary);
	return format->agree(job->data.params, summaries, out, err);
}

int census_check_table(struct job *job, struct error *err)
{
	struct table_join join = { .alone = true };
	SCOPED(dataset_release) struct dataset train = { 0 }, test = { 0 };
	SCOPED(census_inputs_release) struct census_inputs inputs = { 0 };
	SCOPED_JSON struct json *reply = json_object_new(), *schema = NULL;
	int status = -1;

	stored_of(&job->data)->agreed = true;
	if (census_find_files(reply, &inputs, job, NULL, err) == 0 &&
	    census_join(&join, job, NULL, err) == 0 && census_own_schema(&schema, job, err) == 0) {
		stored_of(&job->data)->schema = schema;
		status = dataset_load_uncached(&job->data, job->params.seed, &train, &test, err);
		stored_of(&job->data)->schema = NULL;
	}
	if (status == 0) {
		log_warn_lines(train.notes, LOG_ONCE);
		log_warn_lines(test.notes, LOG_ONCE);
		log_info("checked only this host's table, which has %zu rows and %s label column",
			 train.count + test.count, join.has_label ? "the" : "no");
	}
	table_join_release(&join);
	return status;
}

static int census_answer(struct json *reply, struct job *job, struct table_join *join,
			 const struct json *request, const char *known, struct error *err)
{
	SCOPED(census_inputs_release) struct census_inputs inputs = { 0 };
	size_t least;

	if (!json_get_text(request, "recipe"))
		return error_set(err, "invalid request (protocol error)");
	if (job_parse(job, json_get_text(request, "recipe"), err) < 0 ||
	    census_enter(reply, json_get_text(request, "directory"), err) < 0)
		return -1;
	if (!job_data_on_hosts(job))
		return error_set(err, "invalid request (protocol error)");
	if (census_find_files(reply, &inputs, job, json_get(request, "files"), err) < 0)
		return -1;
	stored_of(&job->data)->schema = json_get(request, "schema");
	stored_of(&job->data)->agreed = true;
	join->key = json_get_text(request, "key");
	if (job_method(job)->joins_tables &&
	    census_join(join, job, json_get(request, "matched"), err) < 0)
		return census_redact_join(join, inputs.files, known, err);
	if (!json_get(request, "schema"))
		return census_summarise(reply, job, join, known, err);
	if (census_count(reply, job, err) < 0)
		return census_redact_join(join, inputs.files, known, err);
	least = job->loader_params.min_count;
	if (census_check_size(json_get(reply, "train"), "training", least, err) < 0)
		return -1;
	return census_check_size(json_get(reply, "test"), "test", least, err);
}

/* After an error, only its text is sent, and which of the recipe's columns the host has. */
static struct json *census_reply(const struct json *request)
{
	SCOPED_BUF struct buf known = { 0 };
	struct json *reply = json_object_new();
	SCOPED(table_join_release) struct table_join join = { 0 };
	SCOPED(job_release) struct job job = { 0 };
	struct error err;

	json_print(request, 0, &known);
	if (census_answer(reply, &job, &join, request, buf_text(&known), &err) < 0) {
		json_free(reply);
		reply = json_object_new();
		json_add_text(reply, "error", err.text);
	}
	if (join.absent) {
		json_add_bool(reply, "has_label", join.has_label);
		json_add(reply, "absent", json_clone(join.absent));
	}
	return reply;
}

int census_agent_main(void)
{
	limit_core_dumps();
	return service_run(census_reply);
}
