/* Builds a job from a recipe file and command-line flags. */
#ifndef DSTRAIN_CMD_RECIPE_JOB_LOAD_H
#define DSTRAIN_CMD_RECIPE_JOB_LOAD_H

#include <stdbool.h>

#include "cmd/recipe/loaded_job.h"

struct error;
struct flags;
struct job_flags;
struct plan;

/*
 * Reads the recipe `name` (see recipe_file_find), applies --auto, --set, --emulate, --hosts, --data
 * and --links, and checks all keys, values and files. Returns 0, or -1 with at least one problem,
 * such as an unreadable file. `load` must be zeroed except for its inputs ("in"), and can be
 * released in either case. Borrows `flags`.
 */
int job_load(struct job_load *load, const char *name, const struct job_flags *flags);
/* Like job_load, for the operands of a command line: a recipe, a command after "--", or both. */
int job_load_operands(struct job_load *load, const struct flags *line,
		      const struct job_flags *flags);
/* Like job_load, for a run's recipe. The operands after the first extend or replace its command. */
int job_load_resumed(struct job_load *load, const char *path, const struct flags *line,
		     const struct job_flags *flags);
/* Like job_load, for a recipe in memory. `name` is used in messages, and is borrowed. */
int job_load_text(struct job_load *load, const char *text, const char *name,
		  const struct job_flags *flags);
/* Replaces strategy auto with the choice of `plan`, which may be NULL. Keeps the recipe's
 * compressor if `keeps` is true. */
void job_load_settle(struct job_load *load, const struct plan *plan, bool keeps);
/* Like job_load_settle, for one key. Call at most one of them, once. */
void job_load_set(struct job_load *load, const char *key, const char *value);
/* Checks that `ranks` ranks can train the recipe. */
int job_load_fits(const struct job_load *load, size_t ranks, struct error *err);

/* True if all traffic between the job's ranks is encrypted. A launched program's is not known to
 * be. */
bool job_load_is_encrypted(const struct job_load *load);

#endif
