/* Makes a job from a recipe file and flags. */
#ifndef DSTRAIN_CMD_TRAIN_JOB_LOAD_H
#define DSTRAIN_CMD_TRAIN_JOB_LOAD_H

#include <stdbool.h>

#include "lib/config/setting.h"
#include "runtime/job/job.h"

struct error;
struct flags;
struct model;
struct plan;

struct job_load {
	bool trained;		  /* in: a checkpoint exists (job_begun) */
	bool recorded;		  /* in: the recipe is that of a run directory */
	bool alone;		  /* in: files that the recipe names need not exist */
	bool deferred;		  /* in: files may appear later; patterns are not expanded yet */
	bool allocated;		  /* in: the hosts of a batch job are the default */
	struct settings given;	  /* the recipe with --set, --hosts, --data and --links */
	struct settings resolved; /* the same with every default: itself a recipe */
	struct job job;
	struct problems problems; /* in the order of the recipe's lines */
	double sample_bytes;	  /* size of all training samples; set by job_load_model */
	size_t steps;		  /* estimated steps of the training; 0: unknown; likewise */
	char *outline;		  /* tensors of a script, as a trial told; NULL: unknown */
	size_t room;		  /* ranks of the emulated network; 0: none */
	char *path;		  /* of the recipe; NULL: it is not a file */
	char *command;		  /* launched instead of training, for messages; NULL: none */
};

/*
 * Reads the recipe `name` (recipe_path), then --set, --emulate, --hosts, --data and --links, and
 * checks all keys, values and files. Returns 0, or -1 with at least one problem (such as an
 * unreadable file). `load` must be zeroed except for its inputs ("in"), and is releasable in any
 * case. Borrows `flags`.
 */
int job_load(struct job_load *load, const char *name, const struct flags *flags);
/* The same for the command line of --launch, which stands in place of a recipe. */
int job_load_command(struct job_load *load, const struct flags *flags);
/* The same from text; `name` stands for the file, and is borrowed. */
int job_load_text(struct job_load *load, const char *text, const char *name,
		  const struct flags *flags);
/* Sets the strategy that `plan` chose, for a valid recipe that leaves it to the plan. NULL: there
 * is no plan. The recipe's compressor stays if `keeps`. */
void job_load_settle(struct job_load *load, const struct plan *plan, bool keeps);
/* Checks that `ranks` ranks can train the recipe. */
int job_load_fits(const struct job_load *load, size_t ranks, struct error *err);
/* Builds the model of each of `ranks` for samples like `data`, without memory to run it; NULL after
 * adding the problems to load->problems. Caller frees with model_free before it releases `load`. */
struct model *job_load_model(struct job_load *load, const struct dataset *data, size_t ranks);
/* The same for the recipe's own data. An error is about reading them; *model is NULL if the model
 * has problems. */
int job_load_build(struct job_load *load, size_t ranks, struct model **model, struct error *err);
/* False after adding the model's problems to load->problems, unless finding them takes reading all
 * samples. */
bool job_load_has_model(struct job_load *load, size_t ranks);
/* Warns about valid settings that harm the result with `ranks` ranks. */
void job_load_advise(const struct job_load *load, size_t ranks);
void job_load_report(const struct job_load *load); /* all problems, on stderr */
void job_load_release(struct job_load *load);

#endif
