/* Resolves the Python environment of a run, and keeps its credentials out of uploads. */
#include "lib/provision/environment/environment.h"

#include <fnmatch.h>
#include <stdlib.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/words.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/environment/environment_call.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"
#include "lib/system/stop.h"

bool environment_applies(const struct host *host)
{
	return !host->python;
}

/* Returns the requirement files that exist, in order of preference. */
static struct json *find_candidates(const struct environment_query *query)
{
	static const char *const names[] = { "uv.lock", "pyproject.toml", "requirements.txt" };
	struct json *candidates = json_array_new();

	if (query->file && file_exists(query->file))
		json_add_text(candidates, NULL, query->file);
	for (size_t i = 0; i < ARRAY_SIZE(names) && !query->file; i++) {
		SCOPED_FREE char *path = path_join(query->directory, names[i]);

		if (file_exists(path))
			json_add_text(candidates, NULL, path);
	}
	return candidates;
}

int environment_resolve(struct environment *out, const struct environment_query *query,
			struct error *err)
{
	SCOPED_FREE char *state =
		query->run_dir ? path_join(query->run_dir, RUNDIR_ENVIRONMENT) : NULL;
	SCOPED_JSON struct json *request = json_object_new();
	SCOPED_JSON struct json *record = NULL;

	json_add(request, "candidates", find_candidates(query));
	json_add_bool(request, "auto", !query->file);
	json_add_text(request, "directory", query->directory);
	json_add_text(request, "state", state);
	json_add_bool(request, "local", query->local);
	json_add_bool(request, "remote", query->remote);
	if ((query->local || query->remote || query->may_grow) &&
	    (json_size(json_get(request, "candidates")) || (state && file_exists(state)))) {
		record = environment_call(NULL, json_clone(request), stop_flag(), err);
		if (!record)
			return -1;
	}
	*out = (struct environment){ .directory = xstrdup(query->directory),
				     .record = json_size(record) ? TAKE(record) : NULL };
	return 0;
}

int environment_save(struct environment *environment, const char *run_dir, struct error *err)
{
	struct json *request, *record;
	SCOPED_FREE char *state = NULL;
	SCOPED_FREE char *relative = NULL;

	if (!environment->record || environment->state)
		return 0;
	relative = path_join(run_dir, RUNDIR_ENVIRONMENT);
	state = path_absolute(relative);
	request = json_object_new();
	json_add(request, "record", json_clone(environment->record));
	json_add_text(request, "state", state);
	record = environment_call(NULL, request, stop_flag(), err);
	if (!record)
		return -1;
	json_free(environment->record);
	environment->record = record;
	environment->state = TAKE(state);
	return 0;
}

void environment_release(struct environment *environment)
{
	free(environment->directory);
	json_free(environment->record);
	free(environment->state);
	*environment = (struct environment){ 0 };
}

static bool is_included(const struct environment *environment, const char *name)
{
	const struct json *files = json_get(environment->record, "files");
	SCOPED_FREE char *path = path_join(environment->directory, name);

	return words_json_contain(files, path) && fnmatch("*.whl", name, 0) != 0;
}

enum credentials environment_credentials(const struct environment *environment, const char *name)
{
	enum credentials usual = secrecy_credentials(name);

	if (!environment->directory)
		return CREDENTIALS_NONE;
	return usual == CREDENTIALS_NONE && is_included(environment, name) ? CREDENTIALS_IN_URLS
									   : usual;
}
