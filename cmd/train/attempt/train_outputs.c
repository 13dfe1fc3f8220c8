/* Sets up the collection of the files that a run's program writes. */
#include "cmd/train/attempt/train_outputs.h"

#include <dirent.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/state/train.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/protocol/backup_store.h"
#include "lib/protocol/file_rules.h"
#include "lib/protocol/output_files.h"
#include "lib/protocol/snapshot.h"
#include "lib/provision/outputs/outputs.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum { SECRET_BYTES = 1 << 16 }; /* larger files are not searched for keys */
enum { CHECKPOINT_FILES = 100 };

static bool is_overwritten(const struct code_snapshot *code, const char *name)
{
	SCOPED_FREE char *path = xasprintf("%s.written", code->path),
			 *line = xasprintf("\n%s\n", name);
	SCOPED_BUF struct buf written = { 0 };

	buf_addf(&written, "\n");
	file_read(&written, path, SIZE_MAX / 2, IGNORE_ERROR);
	return strstr(buf_text(&written), line) != NULL;
}

/* Users exclude their output directories from uploads, but a restart needs the checkpoints. */
static bool is_of_checkpoint(const char *path, const char *name)
{
	SCOPED_FREE char *parent = path_parent(path);
	SCOPED_DIR DIR *dir = strchr(name, '/') ? opendir(parent) : NULL;
	const struct dirent *entry;
	bool is = output_is_model(name);

	for (int i = 0; dir && !is && i < CHECKPOINT_FILES && (entry = readdir(dir)); i++)
		is = output_is_model(entry->d_name);
	return is;
}

/* Code, settings and secrets that the user edits during a run must not reach the hosts. */
static bool is_users(const void *arg, const char *name)
{
	const struct train *train = arg;
	const struct train_snapshot *snapshot = &train->snapshot;
	const char *root = snapshot->source.directory;
	SCOPED_FREE char *path = path_join(root, name);
	SCOPED(file_rules_release) struct file_rules rules = { 0 };
	bool in_hidden = name[0] == '.' && strchr(name, '/'); /* out/.hydra/ is the program's */
	enum secrecy secrecy;

	if (code_snapshot_find(&snapshot->code, name))
		return !is_overwritten(&snapshot->code, name);
	rules = file_rules_open(root, FILE_LOCAL_OUTPUT, false);
	if ((in_hidden || file_rules_for_name(&rules, name) != FILE_SEND) &&
	    !is_of_checkpoint(path, name))
		return true;
	secrecy = secrecy_of_file(&train->files.secrets, root, name, SECRET_BYTES);
	return snapshot_is_source(name) ||
	       file_rules_for_secrecy(FILE_LOCAL_OUTPUT, secrecy) != FILE_SEND;
}

static bool shares_files(const struct train *train)
{
	if (opt_texts_contain(&train->files.variables, "DSTRAIN_SHARE_FILES=0"))
		return false;
	return train->load->command && job_kind(&train->load->job)->synchronises;
}

struct outputs *train_outputs_new(struct train *train)
{
	const struct job *job = &train->load->job;
	const struct job_params *params = &job->params;

	if (!job_has_outputs(job))
		return NULL;
	return outputs_new(
		&(struct outputs_env){ .patterns = &params->outputs,
				       .alerts = &train->alerts,
				       .limit = params->outputs.count ? 0 : params->outputs_limit,
				       .command = &job->launch.command,
				       .is_users = is_users,
				       .arg = train,
				       .run_dir = train->rundir.path,
				       .directory = train->snapshot.source.directory,
				       .work_id = train->files.workdir.id,
				       .every_s = params->outputs_s,
				       .grace_s = train->flags->grace_s,
				       .width = train->flags->fanout,
				       .files = &train->files,
				       .coordinator = train->coordinator,
				       .shares = shares_files(train),
				       .allows_older = train->flags->allow_changes,
				       .resumes = train->load->recorded });
}

/* Hard links suffice, because outputs are replaced by renaming. */
int train_outputs_keep(const char *run_dir, struct error *err)
{
	SCOPED(output_files_release) struct output_files files = { 0 };
	SCOPED_FREE char *outputs = path_join(run_dir, RUNDIR_OUTPUTS), *kept = NULL;
	char visible[] = "*", hidden[] = ".*";
	struct opt_texts all = { .values = (char *[]){ visible, hidden }, .count = 2 };

	if (output_files_list(&files, outputs, &all, err) < 0)
		return -1;
	for (unsigned number = 1; !kept || file_exists(kept); number++) {
		free(kept);
		kept = xasprintf("%s/" RUNDIR_FINISHED "/%u", run_dir, number);
	}
	for (size_t i = 0; i < files.count; i++) {
		SCOPED_FREE char *from = path_join(outputs, files.entries[i].name);
		SCOPED_FREE char *to = path_join(kept, files.entries[i].name),
				 *dir = path_parent(to);

		if (dir_make(dir, err) < 0 ||
		    (link(from, to) < 0 && backup_store_clone(from, to, err) < 0))
			return error_prefix(err, "cannot keep the outputs of the finished run");
	}
	if (files.count)
		log_info("the run had finished; its outputs are kept in '%s'", kept);
	return 0;
}
