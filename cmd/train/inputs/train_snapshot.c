/* Chooses the snapshot of its script or launched program that a run uses, and records it. */
#include "cmd/train/inputs/train_snapshot.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_paths.h"
#include "cmd/recipe/job_record.h"
#include "cmd/train/inputs/inputs_env.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/protocol/snapshot.h"
#include "lib/provision/listing_order.h"
#include "lib/rundir/inputs.h"
#include "lib/rundir/rundir.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

struct code_source train_snapshot_source(const struct job *job)
{
	struct code_source source = { .directory = job_directory(job),
				      .is_script = job->script.file != NULL };
	const char *command = job_has_command(job) ? job->launch.command.values[0] : "";
	const char *program = NULL;

	if (source.is_script)
		program = strrchr(job->script.file, '/') + 1;
	else if (strchr(command, '/'))
		program = snapshot_name(source.directory, command);
	source.program = program ? xstrdup(program) : NULL;
	return source;
}

static int take_new(struct code_snapshot *out, const struct code_source *source, struct error *err)
{
	if (code_snapshot_take(out, source, err) < 0)
		return -1;
	if (out->omitted)
		log_warn("'%s' exceeds the code snapshot limit (%d files, %d MiB), so some files "
			 "were not copied, for example '%s'; editing them may affect this run; add "
			 "unrelated files to .gitignore, or move the program to its own directory",
			 source->directory, CODE_SNAPSHOT_FILES, CODE_SNAPSHOT_MIB, out->omitted);
	return 0;
}

static bool lacks_script(const struct code_source *source)
{
	SCOPED_FREE char *path =
		source->is_script ? path_join(source->directory, source->program) : NULL;

	return path && !file_exists(path);
}

int train_snapshot_pack(const struct code_source *source, struct buf *out, struct error *err)
{
	SCOPED(code_snapshot_release) struct code_snapshot code = { 0 };
	const char *packed = job_paths_packed_snapshot();
	int status = 0;

	if (source->directory && packed)
		status = code_snapshot_unpack(&code, packed, err);
	else if (source->directory && !lacks_script(source))
		status = take_new(&code, source, err);
	code_snapshot_pack(&code, out);
	return status;
}

static void warn_local_limits(const struct inputs_env *env)
{
	bool local = false;

	for (size_t i = 0; i < env->hosts->count; i++)
		local |= env->hosts->entries[i].local;
	if (local && job_has_command(&env->load->job))
		log_warn("on this machine, only files named in the command line and Python imports "
			 "are read from the run's code snapshot; other programs, and Python with "
			 "-E, -I or a new PYTHONPATH, read your current files");
}

static int select_packed(struct train_snapshot *snapshot, const struct inputs_env *env,
			 const char *path, struct error *err)
{
	SCOPED_BUF struct buf names = { 0 };

	if (code_snapshot_unpack(&snapshot->code, path, err) < 0)
		return -1;
	if (code_snapshot_compare(&snapshot->code, &snapshot->source, &names)) {
		log_info("using the code as it was when the job was submitted, without your later "
			 "changes to %s; submit the job again to include them",
			 buf_text(&names));
		warn_local_limits(env);
	}
	return 0;
}

/* True if the user has named another program than the snapshot's. */
static bool is_replaced(const struct train_snapshot *snapshot, const struct inputs_env *env)
{
	if (job_record_is_set(env->load, "model.script") ||
	    job_record_is_set(env->load, "launch.directory"))
		return true;
	return snapshot->source.is_script &&
	       !code_snapshot_find(&snapshot->code, snapshot->source.program);
}

static int retake(struct train_snapshot *snapshot, const char *reason, const char *detail,
		  struct error *err)
{
	log_info("taking a new code snapshot of '%s'; %s%s", snapshot->source.directory, reason,
		 detail);
	code_snapshot_release(&snapshot->code);
	return take_new(&snapshot->code, &snapshot->source, err);
}

static int select_stored(struct train_snapshot *snapshot, const struct inputs_env *env,
			 struct error *err)
{
	const char *run_dir = env->run_dir;
	SCOPED_BUF struct buf names = { 0 };
	struct error why;
	int status = 0;

	if (code_snapshot_load(&snapshot->code, run_dir, &why) < 0)
		return env->flags->allow_changes
			       ? retake(snapshot, "", why.text, err)
			       : error_set(err,
					   "the run's code snapshot is damaged: %s; to resume with "
					   "the current files: dstrain resume %s --allow-changes",
					   why.text, shell_path(run_dir).text);
	if (!snapshot->code.path)
		return retake(snapshot,
			      "the run has no snapshot, so earlier edits cannot be detected", "",
			      err);
	if (code_snapshot_compare(&snapshot->code, &snapshot->source, &names) == 0) {
		if (is_replaced(snapshot, env))
			status = retake(snapshot, "the recipe specifies a different program", "",
					err);
	} else if (env->flags->allow_changes || is_replaced(snapshot, env)) {
		status = retake(snapshot, "changed: ", buf_text(&names), err);
	} else {
		snapshot->warning =
			xasprintf("the run uses its code snapshot, without your changes to %s; to "
				  "resume with them: dstrain resume %s --allow-changes",
				  buf_text(&names), shell_path(run_dir).text);
		log_warn("%s", snapshot->warning);
		warn_local_limits(env);
	}
	return status;
}

static char *order_path(const struct inputs_env *env)
{
	return path_join(env->run_dir, RUNDIR_SNAPSHOTS "/" LISTING_ORDER_STORED);
}

/* A resumed run keeps its order. Without a record, that is the order of each host. */
static int select_order(struct train_snapshot *snapshot, const struct inputs_env *env,
			struct error *err)
{
	SCOPED_FREE char *path = env->run_dir ? order_path(env) : NULL;

	if (path && !file_exists(path))
		return 0;
	env->files->order = &snapshot->order;
	return path ? file_read(env->files->order, path, SIZE_MAX / 2, err) : 0;
}

static int save_order(const struct inputs_env *env, struct error *err)
{
	const struct buf *order = env->files->order;
	SCOPED_FREE char *path = order_path(env);

	return order ? file_write(path, buf_text(order), order->length, err) : 0;
}

int train_snapshot_select(struct train_snapshot *snapshot, const struct inputs_env *env,
			  struct error *err)
{
	const char *packed = job_paths_packed_snapshot();
	int status = 0;

	snapshot->source = train_snapshot_source(&env->load->job);
	if (snapshot->source.directory && env->run_dir)
		status = select_stored(snapshot, env, err);
	else if (snapshot->source.directory)
		status = packed ? select_packed(snapshot, env, packed, err)
				: take_new(&snapshot->code, &snapshot->source, err);
	unsetenv(RUNDIR_SNAPSHOT); /* the program may start runs of its own */
	env->files->snapshot = snapshot->code.path;
	if (status == 0 && snapshot->source.directory)
		status = workdir_temporary(&env->files->workdir, err);
	return status == 0 ? select_order(snapshot, env, err) : -1;
}

/* Local workers run in the user's directory. Only launched programs are expected to keep their
 * state there. */
static void record_local_workdir(const struct train_snapshot *snapshot,
				 const struct inputs_env *env)
{
	const struct workdir *workdir = &env->files->workdir;
	const char *directory = snapshot->source.directory;

	for (size_t i = 0; i < env->hosts->count; i++) {
		const struct host *host = &env->hosts->entries[i];

		if (!host->local)
			continue;
		if (!workdir_was_on(workdir, host->name))
			workdir_warn_missing(workdir, host->name, directory, i == 0);
		workdir_record(workdir, host->name,
			       job_has_command(&env->load->job) ? directory : "");
	}
}

int train_snapshot_record(struct train_snapshot *snapshot, const struct inputs_env *env,
			  struct error *err)
{
	struct code_snapshot *code = &snapshot->code;

	if (!snapshot->source.directory || env->files->workdir.records)
		return 0;
	if ((!code->path && code_snapshot_save(code, env->run_dir, err) < 0) ||
	    save_order(env, err) < 0 ||
	    workdir_open(&env->files->workdir, env->run_dir, env->load->recorded, err) < 0)
		return -1;
	env->files->snapshot = code->path;
	env->files->workdir.has_outputs = job_has_outputs(&env->load->job);
	record_local_workdir(snapshot, env);
	return 0;
}

void train_snapshot_inputs(const struct train_snapshot *snapshot, struct inputs *inputs)
{
	const struct code_snapshot *code = &snapshot->code;
	char key[] = INPUTS_SNAPSHOT;

	for (size_t i = 0; i < code->count; i++) {
		struct input_file file = { .key = key,
					   .path = path_join(snapshot->source.directory,
							     code->files[i].name),
					   .bytes = code->files[i].content.length };

		memcpy(file.digest, code->files[i].digest, DIGEST_HEX);
		inputs_append(inputs, &file);
		free(file.path);
	}
}

void train_snapshot_release(struct train_snapshot *snapshot, bool failed)
{
	if (snapshot->warning && failed)
		log_warn("%s", snapshot->warning);
	code_source_release(&snapshot->source);
	code_snapshot_release(&snapshot->code);
	buf_release(&snapshot->order);
	free(TAKE(snapshot->warning));
}
