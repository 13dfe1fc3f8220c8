/* Applies a recipe's `environment` key, for the commands that run or check the user's program. */
#include "cmd/train/inputs/train_environment.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/train/inputs/inputs_env.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/environment_hosts.h"
#include "lib/provision/upload/upload.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

/* Returns the program that the job starts, if it selects its own Python; otherwise NULL. */
static const char *own_interpreter(const struct job *job)
{
	static const char *const managers[] = {
		"uv",	 "poetry", "pipenv",	 "pdm",	   "hatch",	"pixi",
		"conda", "mamba",  "micromamba", "docker", "apptainer", "singularity"
	};
	const struct opt_texts *words =
		job_has_command(job) ? &job->launch.command : &job->script.python;
	const char *program = words->count ? words->values[0] : "", *slash = strrchr(program, '/');

	for (size_t i = 0; i < ARRAY_SIZE(managers); i++)
		if (strcmp(path_base(program), managers[i]) == 0)
			return program;
	return slash && strncmp(slash + 1, "python", 6) == 0 ? program : NULL;
}

/* Searches the program's directory, the current directory and the recipe's. Caller frees. */
static char *find_file(const struct job_load *load, const char *directory)
{
	const struct setting *setting = settings_find(&load->resolved, "environment");
	SCOPED_FREE char *name = path_expand(load->job.params.environment);
	SCOPED_FREE char *inside = name[0] == '/' ? xstrdup(name) : path_join(directory, name);
	SCOPED_FREE char *nearby = path_sibling(setting->value_location.file, name);
	const char *const places[] = { inside, name, nearby };

	for (size_t i = 0; i < ARRAY_SIZE(places); i++)
		if (file_exists(places[i]))
			return path_absolute(places[i]);
	return TAKE(inside);
}

/* Completes a query from the recipe and the hosts, and resolves it. */
static int resolve(struct environment *out, const struct job_load *load, const struct hosts *hosts,
		   struct environment_query query, struct error *err)
{
	const struct job *job = &load->job;
	const char *own = own_interpreter(job);
	SCOPED_FREE char *directory = NULL, *file = NULL;
	uint64_t bytes;

	if (!job_has_environment(job))
		return 0;
	query.directory = directory = job_directory(job);
	if (strcmp(job->params.environment, "auto") != 0)
		query.file = file = find_file(load, directory);
	for (size_t i = 0; i < hosts->count; i++)
		if (environment_applies(&hosts->entries[i]))
			*(hosts->entries[i].local ? &query.local : &query.remote) = true;
	if (file && !query.run_dir && file_size(&bytes, file, err) < 0)
		return error_prefix(err, "environment: expected auto, none or a file");
	if (own && !file)
		log_debug("building no environment, because '%s' selects its own Python", own);
	else if (environment_resolve(out, &query, err) < 0)
		return -1;
	if (own && file)
		log_warn("'%s' selects its own Python, and may ignore the environment from '%s'",
			 own, file);
	return 0;
}

/* Requirement files often leave PyTorch out, and expect the user to have installed it. */
static void warn_without_torch(const struct json *record)
{
	const struct json *packages = json_get(record, "packages");

	for (size_t i = 0; i < json_size(packages); i++)
		if (strncmp(json_text(json_at(packages, i)), "torch ", 6) == 0 ||
		    strcmp(json_text(json_at(packages, i)), "torch") == 0)
			return;
	if (packages)
		log_warn(
			"'%s' does not require PyTorch, so the environment will lack it; add torch "
			"to that file, or use the hosts' own packages with --set environment=none",
			json_get_text(record, "source"));
}

int train_environment_select(const struct inputs_env *env, struct error *err)
{
	bool renews = env->flags->allow_changes || job_record_is_set(env->load, "environment");
	struct environment_query query = { .run_dir = renews ? NULL : env->run_dir,
					   .may_grow = env->members };

	if (resolve(&env->files->environment, env->load, env->hosts, query, err) < 0)
		return -1;
	if (job_adopts(&env->load->job))
		warn_without_torch(env->files->environment.record);
	return 0;
}

int train_environment_preview(struct environment *out, const struct job_load *load,
			      const struct hosts *hosts, struct error *err)
{
	int status = resolve(out, load, hosts, (struct environment_query){ 0 }, err);

	out->dry = true;
	return status;
}

int train_environment_enter(const struct job_load *load, const char *run_dir, struct error *err)
{
	char name[] = "local";
	struct host host = { .name = name, .local = true };
	const struct hosts hosts = { .entries = &host, .count = 1 };
	SCOPED(provision_files_release) struct provision_files files = { 0 };
	struct host_session session = { .host = &host };
	int status = resolve(&files.environment, load, &hosts,
			     (struct environment_query){ .run_dir = run_dir }, err);
	struct upload upload = { .sessions = &session,
				 .count = 1,
				 .files = &files,
				 .stop = stop_flag(),
				 .status = &status,
				 .errors = err };
	const struct json *variables;

	environment_build(&upload);
	variables = json_get(session.environment, "variables");
	for (size_t i = 0; i < json_size(variables); i++)
		setenv(json_key_at(variables, i), json_text(json_at(variables, i)), 1);
	json_free(session.environment);
	return status;
}

void train_environment_print(const struct environment *environment, const struct hosts *hosts)
{
	const struct json *record = environment->record;
	const struct json *packages = json_get(record, "packages");
	const char *source = json_get_text(record, "source");

	if (json_get_text(record, "active"))
		printf("local ranks use %s, which already satisfies %s\n",
		       json_get_text(record, "active"), source);
	if (!packages)
		return;
	printf("packages to install on each host for Python %s, unless cached (from %s):\n",
	       json_get_text(record, "python"), source);
	for (size_t i = 0; i < json_size(packages); i++)
		printf("  %s\n", json_text(json_at(packages, i)));
	if (json_get_bool(record, "has_variants", false))
		printf("the build of PyTorch will be chosen for each host's GPU driver\n");
	for (size_t i = 0; i < hosts->count; i++)
		if (!environment_applies(&hosts->entries[i]))
			printf("%s: uses %s instead\n", hosts->entries[i].name,
			       hosts->entries[i].python);
}

void train_environment_add_json(const struct environment *environment, struct json *to)
{
	static const char *const keys[] = { "source", "active", "python", "packages" };
	const struct json *record = environment->record;
	struct json *json;

	if (!record)
		return;
	json = json_add_object(to, "environment");
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		json_copy_member(json, record, keys[i]);
}
