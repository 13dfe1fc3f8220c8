/* A recipe with its job and its problems. job_load.h fills it in. */
#ifndef DSTRAIN_CMD_RECIPE_LOADED_JOB_H
#define DSTRAIN_CMD_RECIPE_LOADED_JOB_H

#include <stdbool.h>

#include "lib/config/setting.h"
#include "runtime/job/job.h"

struct job_load {
	bool trained;		  /* in: a checkpoint exists (job_begun) */
	bool recorded;		  /* in: the recipe comes from a run directory */
	bool alone;		  /* in: files that the recipe names need not exist */
	bool deferred;		  /* in: files may appear later; patterns are not expanded yet */
	bool allocated;		  /* in: default to the hosts of the batch allocation */
	bool described;		  /* in: another machine has the data, and has set model_env */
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
	struct settings discarded;  /* keys of the sections that --set has replaced */
	bool has_auto_flag;	    /* --auto was given */
	bool tokens_settled;	    /* see job_adapters_settle */
	size_t room;		    /* ranks in the emulated network; 0: no emulation */
	char *unsupported;	    /* why model.pretrained needs a script; NULL: it does not */
	char *path;		    /* recipe file; NULL: not loaded from a file */
	char *command;		    /* the command, for messages; NULL: none */
};

/* Adds a problem at the value of `key`, which load->resolved must have. */
void job_load_problem(struct job_load *load, const char *key, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
void job_load_report(const struct job_load *load); /* prints all problems to stderr */
void job_load_release(struct job_load *load);

#endif
