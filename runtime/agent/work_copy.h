/* A host's copy of the directory of a run's program, which is the program's working directory. */
#ifndef DSTRAIN_RUNTIME_AGENT_WORK_COPY_H
#define DSTRAIN_RUNTIME_AGENT_WORK_COPY_H

struct buf;
struct control_plan;
struct error;
struct job;
struct output_files;

/*
 * Creates or updates the copy of `directory` from the files that provision_add_directory has sent.
 * It includes the inputs. An update keeps the files that the program wrote or changed, except
 * source files that were sent. All workers and resumes of the run share the copy. Returns its path,
 * which the caller frees.
 */
char *work_copy_update(const struct control_plan *plan, const char *directory, struct error *err);

/* Creates an empty copy at this path, unless it exists. */
int work_copy_create(const char *copy, struct error *err);
/* Removes the files from a listing that are still as they were uploaded, also during an update and
 * after an interrupted one. */
int work_copy_omit_installed(struct output_files *files, const char *copy,
			     const struct output_files *outputs, struct error *err);

/* Points the job's script or command at its copy or, on the orchestrator's machine, its snapshot.
 * In a copy, the command's paths to inputs are replaced, too, and the inputs get their links. */
int work_copy_map(const struct control_plan *plan, struct job *job, struct buf *warning,
		  struct error *err);

#endif
