/* Builds a job from a recipe file and command-line flags. */
#ifndef DSTRAIN_CMD_RECIPE_JOB_LOAD_H
#define DSTRAIN_CMD_RECIPE_JOB_LOAD_H

#include <stdbool.h>

#include "lib/config/setting.h"
#include "runtime/job/job.h"

struct error;
struct flags;
struct job_flags;
struct model;
struct plan;

struct job_load {
	bool trained;		  /* in: a checkpoint exists (job_begun) */
	bool recorded;		  /* in: the recipe comes from a run directory */
	bool alone;		  /* in: files that the recipe names need not exist */
	bool deferred;		  /* in: files may appear later; patterns are not expanded yet */
	bool allocated;		  /* in: default to the hosts of the batch allocation */
	bool small_data;	  /* in: job_load_has_model may read all samples */
	struct settings given;	  /* the recipe with --set, --hosts, --data and --links */
	struct settings resolved; /* `given` plus all defaults; a valid recipe */
	struct job job;
	struct job unsettled;	    /* before job_load_settle; kept, as its strings are borrowed */
	struct problems problems;   /* in the order of the recipe's lines */
	double sample_bytes;	    /* size of all training samples; set by job_load_model */
	size_t steps;		    /* estimated total steps; 0: unknown; set by job_load_model */
	struct model_env model_env; /* likewise; until then, its plan_only is false */
	size_t epoch_steps;	    /* likewise, of one epoch */
	char *outline;		    /* a script's tensors, as JSON; NULL: unknown */
	struct json *census;	    /* of all hosts, for data.where: hosts; NULL: not taken */
	struct buf reset;	    /* keys that --set dropped by repeating their section's name */
	bool has_auto_flag;	    /* --auto was given */
	bool rules_reported;	    /* job_load_has_model has warned about unused compress.rules */
	size_t room;		    /* ranks in the emulated network; 0: no emulation */
	char *path;		    /* recipe file; NULL: not loaded from a file */
	char *command;		    /* the command, for messages; NULL: none */
};

/*
 * Reads the recipe `name` (see recipe_file_find), applies --auto, --set, --emulate, --hosts, --data
 * and
 * --links, and checks all keys, values and files. Returns 0, or -1 with at least one problem, such
 * as an unreadable file. `load` must be zeroed except for its inputs ("in"), and can be released in
 * either case. Borrows `flags`.
 */
int job_load(struct job_load *load, const char *name, const struct job_flags *flags);
/* Like job_load, for the operands of a command line: a recipe, a command after "--", or both. */
int job_load_operands(struct job_load *load, const struct flags *line,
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
/* Builds the per-rank model for samples like `data`, without allocating activations. On failure,
 * adds to load->problems and returns NULL. The caller must call model_free before releasing `load`.
 */
struct model *job_load_model(struct job_load *load, const struct dataset *data, size_t ranks);
/* Like job_load_model, for the recipe's own data. Returns -1 if the data cannot be read; sets
 * *model to NULL if the model is invalid. */
int job_load_build(struct job_load *load, size_t ranks, struct model **model, struct error *err);
/* Returns false after adding the model's problems to load->problems. Only warns about unused
 * compress.rules. Skips the check if it would require reading all samples, unless there are such
 * rules to check or load->small_data is set. */
bool job_load_has_model(struct job_load *load, size_t ranks);
/* Checks the recipe against the model in load->outline. */
int job_load_check_outline(struct job_load *load, struct error *err);
/* Warns about valid settings that harm the result with `ranks` ranks. */
void job_load_advise(const struct job_load *load, size_t ranks);
/* Adds a problem at the value of `key`, which load->resolved must have. */
void job_load_problem(struct job_load *load, const char *key, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
void job_load_report(const struct job_load *load); /* prints all problems to stderr */
void job_load_release(struct job_load *load);

#endif
