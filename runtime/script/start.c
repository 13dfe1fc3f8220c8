/* Builds the command line and environment of a user's script, and starts it. */
#include "runtime/script/start.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/variable.h"
#include "lib/system/file.h"
#include "runtime/device/thread_pool.h"
#include "runtime/gpu/device.h"
#include "runtime/gpu/gpu_probe.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/script/fork_server.h"
#include "runtime/script/link.h"
#include "runtime/script/modules.h"

enum { VARIABLES = 9 + MODULES_VARIABLES };

/* Returns this rank's entry of CUDA_VISIBLE_DEVICES, preferring a GPU that no other run uses. The
 * script may not use it at all, so sharing is not reported. Caller frees. */
static char *pick_gpu(size_t index, size_t ranks_here)
{
	const char *given = getenv("CUDA_VISIBLE_DEVICES");
	size_t count = 1, gpus = gpu_probe_list(IGNORE_ERROR)->count;
	bool shared;

	if (gpus >= ranks_here)
		index = device_choose(index, ranks_here, true, &shared);
	if (!given)
		return xasprintf("%zu", gpus > 0 ? index % gpus : index);
	for (const char *at = given; *at; at++)
		count += *at == ',';
	for (index %= count; index > 0; index--)
		given = strchr(given, ',') + 1;
	return xstrndup(given, strcspn(given, ","));
}

/* Workers start with the run's variables, but commands such as `eval` do not. Their PATH must keep
 * the run's Python environment. */
static void add_given(char **all, const struct job *job)
{
	size_t count = 0;

	while (all[count])
		count++;
	for (size_t i = 0; i < job->params.env.count; i++) {
		const char *entry = job->params.env.values[i];

		if (variable_is_assignment(entry) && variable_find(all, count, entry) == count &&
		    !(job_has_environment(job) && strncmp(entry, "PATH=", strlen("PATH=")) == 0))
			all[count++] = xstrdup(entry);
	}
}

/* "NAME=value" texts; caller frees each, and the array. */
static char **variables(const struct backend_env *env, const char *modules)
{
	const struct job_params *params = &env->job->params;
	char **all = xcalloc(VARIABLES + params->env.count + 1, sizeof(*all));
	SCOPED_FREE char *gpu = pick_gpu(env->index_here, env->ranks_here);
	size_t count = 0;

	all[count++] = xstrdup("DSTRAIN_SOCKET=3");
	all[count++] = xasprintf("DSTRAIN_RANK=%u", env->rank);
	all[count++] = xasprintf("DSTRAIN_WORLD=%u", env->world);
	all[count++] = xasprintf("DSTRAIN_LOCAL_RANK=%zu", env->index_here);
	all[count++] = xasprintf("DSTRAIN_SEED=%zu", params->seed);
	all[count++] = xasprintf("CUDA_VISIBLE_DEVICES=%s", gpu);
	all[count++] = xstrdup("PYTHONUNBUFFERED=1");
	if (!getenv("OMP_NUM_THREADS") || params->threads)
		all[count++] = xasprintf("OMP_NUM_THREADS=%zu",
					 thread_pool_size(params->threads, env->ranks_here));
	if (env->forks)
		all[count++] =
			xstrdup(env->forks->once ? "DSTRAIN_FORKS=once" : "DSTRAIN_FORKS=often");
	if (modules && (env->job->snapshot || job_has_outputs(env->job)))
		modules_variables(all + count, modules, env->job);
	if (!getenv("DSTRAIN_RUN"))
		add_given(all, env->job);
	return all;
}

const char *script_python(void)
{
	const char *python = getenv("DSTRAIN_PYTHON");

	return python && *python && !getenv("DSTRAIN_ENVIRONMENT") ? python : NULL;
}

int script_start(struct link *link, const struct backend_env *env, struct error *err)
{
	const struct script_params *params = &env->job->script;
	const char *python = script_python();
	size_t words = python || !params->python.count ? 1 : params->python.count;
	SCOPED_FREE char **argv = xcalloc(words + params->arguments.count + 3, sizeof(*argv));
	SCOPED_FREE char *modules = modules_install(env->rank, err);
	SCOPED_FREE char *directory = job_directory(env->job);
	SCOPED_FREE char *module = modules ? path_join(modules, "dstrain/__main__.py") : NULL;
	SCOPED_FREE char **environment = variables(env, modules);
	SCOPED_FREE char *program = path_expand(python		       ? python
						: params->python.count ? params->python.values[0]
								       : "python3");
	struct link_env start = { .argv = argv,
				  .environment = environment,
				  .directory = directory,
				  .quiet = env->quiet,
				  .forks = env->forks };
	int status = module ? 0 : -1;
	struct error why;

	link->warn = env->warn;
	link->warn_arg = env->warn_arg;
	argv[0] = program;
	for (size_t i = 1; i < words; i++)
		argv[i] = params->python.values[i];
	argv[words] = module;
	argv[words + 1] = params->file;
	for (size_t i = 0; i < params->arguments.count; i++)
		argv[words + 2 + i] = params->arguments.values[i];
	if (status == 0 && directory[0] && !file_exists(directory))
		status = error_set(err,
				   "script directory '%s' does not exist; if it has moved, use "
				   "--set model.script=FILE",
				   directory);
	if (status == 0 && link_open(link, &start, &why) < 0)
		status = error_set(err, "%s; check model.python and the hosts file's python key",
				   why.text);
	for (size_t i = 0; environment[i]; i++)
		free(environment[i]);
	return status;
}
