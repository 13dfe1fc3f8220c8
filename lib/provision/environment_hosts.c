/*
 * Builds a run's environment on its hosts, in rounds. Each host either finishes or replies with
 * what it needs from this machine: a lock for its GPU driver, wheels for its platform, or uv. Hosts
 * with equal needs share one download and one upload.
 */
#include "lib/provision/environment_hosts.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/environment/environment.h"
#include "lib/provision/environment/environment_call.h"
#include "lib/provision/upload/provision_files.h"
#include "lib/provision/upload/upload.h"
#include "lib/system/fanout.h"

enum { MOST_ROUNDS = 8 };

struct builder {
	struct json *record; /* with what this machine has supplied; NULL: the run's own */
	struct json *reply;  /* has the host's needs; NULL: they have been met */
	char *needs;	     /* as text, for comparison */
};

struct build {
	struct upload *upload;
	const struct environment *environment;
	struct builder *builders; /* [upload->count] */
	struct json *variants;	  /* the hosts' kinds of GPU, with repetitions */
};

static bool is_pending(const struct upload *upload, size_t i)
{
	const struct host_session *session = &upload->sessions[i];

	return upload->status[i] == 0 && environment_applies(session->host) &&
	       !session->environment;
}

static void ask_host(void *arg, size_t i)
{
	struct build *build = arg;
	struct builder *builder = &build->builders[i];
	struct host_session *session = &build->upload->sessions[i];
	struct json *request, *reply;
	struct buf text = { 0 };
	SCOPED_FREE char *directory = NULL;

	if (!is_pending(build->upload, i) || builder->needs)
		return;
	directory = session->host->local
			    ? xstrdup(build->environment->directory)
			    : workdir_path(session->cache_dir, build->upload->files->workdir.id);
	request = json_object_new();
	json_add(request, "record",
		 json_clone(builder->record ? builder->record : build->environment->record));
	json_add_text(request, "directory", directory);
	json_add_bool(request, "local", session->host->local);
	json_add_bool(request, "dry", build->environment->dry);
	reply = environment_call(session, request, build->upload->stop, &build->upload->errors[i]);
	if (json_get(reply, "needs")) {
		json_print(json_get(reply, "needs"), 0, &text);
		builder->needs = buf_take(&text);
		builder->reply = reply;
	} else {
		session->environment = reply;
	}
	build->upload->status[i] = reply ? 0 : -1;
}

/* Uploads the record's files to the hosts whose status is 0. */
static void send_files(const struct upload *all, const struct json *uploads, int *status)
{
	struct provision_files files = { .count = 1 + json_size(uploads),
					 .links = all->files->links,
					 .ports = all->files->ports };
	struct upload upload = { .sessions = all->sessions,
				 .count = all->count,
				 .files = &files,
				 .width = all->width,
				 .stop = all->stop,
				 .status = status,
				 .errors = all->errors };

	files.entries = xcalloc(files.count, sizeof(*files.entries));
	for (size_t i = 1; i < files.count; i++) {
		const struct json *file = json_at(uploads, i - 1);

		files.entries[i].path = xstrdup(json_get_text(file, "path"));
		files.entries[i].bytes = json_get_count(file, "bytes", 0);
		memcpy(files.entries[i].digest, json_get_text(file, "digest"),
		       sizeof(files.entries[i].digest));
	}
	for (size_t i = 0; i < all->count; i++)
		if (status[i] == 0)
			all->sessions[i].lacks_data = all->sessions[i].ssh && files.count > 1;
	files.routes = all->files->routes;
	upload_data(&upload);
	files.routes = NULL; /* borrowed */
	provision_files_release(&files);
}

/* Meets the needs of host `first`, and of all later hosts with the same needs. */
static void supply(struct build *build, size_t first)
{
	struct upload *upload = build->upload;
	struct json *request = json_object_new();
	SCOPED_JSON struct json *record = NULL;
	SCOPED_FREE int *status = xcalloc(upload->count, sizeof(*status));
	SCOPED_FREE char *needs = xstrdup(build->builders[first].needs);
	struct error err;

	json_copy_member(request, build->builders[first].reply, "needs");
	json_add(request, "record", json_clone(build->environment->record));
	json_add_text(request, "directory", build->environment->directory);
	json_add(request, "variants", json_clone(build->variants));
	json_add_text(request, "state", build->environment->state);
	record = environment_call(NULL, request, upload->stop, &err);
	for (size_t i = 0; i < upload->count; i++)
		if (!build->builders[i].needs || strcmp(build->builders[i].needs, needs) != 0)
			status[i] = -1;
	if (record)
		send_files(upload, json_get(record, "uploads"), status);
	for (size_t i = first; i < upload->count; i++) {
		struct builder *builder = &build->builders[i];

		if (!builder->needs || strcmp(builder->needs, needs) != 0)
			continue;
		upload->status[i] = record ? status[i]
					   : error_set(&upload->errors[i], "%s: %s",
						       upload->sessions[i].host->name, err.text);
		json_free(builder->record);
		json_free(builder->reply);
		free(builder->needs);
		*builder = (struct builder){ .record = record ? json_clone(record) : NULL };
	}
}

/* Returns true if any host needs another round. All hosts build at once, as that takes minutes. */
static bool run_round(struct build *build)
{
	struct upload *upload = build->upload;
	bool again = false, awaits_python = false;

	fanout_each(upload->count, upload->count, ask_host, build);
	/* The version of PyTorch depends on all GPUs, which hosts need a Python to describe. */
	for (size_t i = 0; i < upload->count; i++) {
		const struct json *needs = json_get(build->builders[i].reply, "needs");

		if (json_get_text(needs, "variant"))
			json_add_text(build->variants, NULL, json_get_text(needs, "variant"));
		if (needs && !json_get(needs, "platform")) {
			supply(build, i);
			awaits_python = true;
		}
	}
	for (size_t i = 0; i < upload->count; i++) {
		if (build->builders[i].needs && !awaits_python)
			supply(build, i);
		again |= is_pending(upload, i);
	}
	return again;
}

void environment_build(struct upload *upload)
{
	struct build build = { .upload = upload, .environment = &upload->files->environment };

	if (!build.environment->record)
		return;
	build.builders = xcalloc(upload->count, sizeof(*build.builders));
	build.variants = json_array_new();
	for (int round = 1; run_round(&build) && round < MOST_ROUNDS; round++)
		;
	for (size_t i = 0; i < upload->count; i++) {
		if (is_pending(upload, i))
			upload->status[i] = error_set(
				&upload->errors[i],
				"%s: internal error: the environment is incomplete after %d rounds",
				upload->sessions[i].host->name, MOST_ROUNDS);
		json_free(build.builders[i].record);
	}
	json_free(build.variants);
	free(build.builders);
}
