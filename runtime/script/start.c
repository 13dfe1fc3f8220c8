/* Builds the command line and environment of a user's script, and starts it. */
#include "runtime/script/start.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/variable.h"
#include "lib/config/words.h"
#include "lib/system/file.h"
#include "runtime/device/thread_pool.h"
#include "runtime/gpu/device.h"
#include "runtime/gpu/gpu_probe.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/script/fork_server.h"
#include "runtime/script/link.h"
#include "runtime/script/modules.h"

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
static void add_given(struct opt_texts *all, const struct job *job)
{
	for (size_t i = 0; i < job->params.env.count; i++) {
		const char *entry = job->params.env.values[i];

		if (variable_is_assignment(entry) &&
		    variable_find(all->values, all->count, entry) == all->count &&
		    !(job_has_environment(job) && strncmp(entry, "PATH=", strlen("PATH=")) == 0))
			words_take(all, xstrdup(entry));
	}
}

static void add_variables(struct opt_texts *all, const struct backend_env *env, const char *modules)
{
	const struct job_params *params = &env->job->params;
	SCOPED_FREE char *gpu = pick_gpu(env->index_here, env->ranks_here);

	words_add(all, "DSTRAIN_SOCKET=3");
	words_add(all, "DSTRAIN_RANK=%u", env->rank);
	words_add(all, "DSTRAIN_WORLD=%u", env->world);
	words_add(all, "DSTRAIN_LOCAL_RANK=%zu", env->index_here);
	words_add(all, "DSTRAIN_SEED=%zu", params->seed);
	words_add(all, "CUDA_VISIBLE_DEVICES=%s", gpu);
	words_add(all, "PYTHONUNBUFFERED=1");
	if (!getenv("OMP_NUM_THREADS") || params->threads)
		words_add(all, "OMP_NUM_THREADS=%zu",
			  thread_pool_size(params->threads, env->ranks_here));
	if (env->forks)
		words_add(all, "DSTRAIN_FORKS=%s", env->forks->once ? "once" : "often");
	if (env->job->snapshot || job_has_outputs(env->job))
		modules_variables(all, modules, env->job);
	if (!getenv("DSTRAIN_RUN"))
		add_given(all, env->job);
}

const char *script_python(void)
{
	const char *python = getenv("DSTRAIN_PYTHON");

	return python && *python && !getenv("DSTRAIN_ENVIRONMENT") ? python : NULL;
}

static void add_command(struct opt_texts *argv, const struct script_params *params,
			const char *modules)
{
	const char *python = script_python();
	const char *given = params->python.count ? params->python.values[0] : "python3";

	words_take(argv, path_expand(python ? python : given));
	for (size_t i = 1; !python && i < params->python.count; i++)
		words_take(argv, xstrdup(params->python.values[i]));
	words_take(argv, path_join(modules, "dstrain/__main__.py"));
	words_take(argv, xstrdup(params->file));
	for (size_t i = 0; i < params->arguments.count; i++)
		words_take(argv, xstrdup(params->arguments.values[i]));
}

int script_start(struct link *link, const struct backend_env *env, struct error *err)
{
	SCOPED(opt_texts_release) struct opt_texts argv = { 0 }, environment = { 0 };
	SCOPED_FREE char *modules = modules_install(env->rank, err);
	SCOPED_FREE char *directory = job_directory(env->job);
	struct process_joining program = { .directory = directory, .quiet = env->quiet };

	if (!modules)
		return -1;
	if (directory[0] && !file_exists(directory))
		return error_set(err,
				 "script directory '%s' does not exist; if it has moved, use "
				 "--set model.script=FILE",
				 directory);
	add_command(&argv, &env->job->script, modules);
	add_variables(&environment, env, modules);
	program.argv = argv.values;
	program.environment = environment.values;
	link->warn = env->warn;
	link->warn_arg = env->warn_arg;
	if (link_open(link, program, env->forks, err) < 0)
		return error_append(err, "; check model.python and the hosts file's python key");
	return 0;
}
