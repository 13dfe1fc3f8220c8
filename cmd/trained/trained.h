/* Loads a trained model from a run, a checkpoint or a safetensors file. */
#ifndef DSTRAIN_CMD_TRAINED_TRAINED_H
#define DSTRAIN_CMD_TRAINED_TRAINED_H

#include <stdbool.h>
#include <stdint.h>

#include "cmd/cli/job_flags.h"

struct error;
struct job;
struct json;

struct trained_flags {
	struct flags common;
	struct job_flags job;
	bool allow_changes;
	char *host; /* owner of the private layers; NULL: not given */
};

#define FLAG_HOST(at)                                                                          \
	.opt = { "host", OPT_TEXT, at, "", "use this host's personalised model (sync.only)" }, \
	.metavar = "NAME"

struct trained {
	char *model;		/* the safetensors file */
	char *private_file;	/* the private layers that complete it; NULL: none */
	char *recipe;		/* recipe of its run, or --recipe */
	char *run;		/* its run directory; NULL: not part of a run */
	uint64_t step, samples; /* as in its manifest; 0: unknown */
	char *data;		/* --data without folders that only wrap its images; may be NULL */
	struct job_flags flags; /* those of the command, with `data` */
	struct json *schema;	/* stored in the file; NULL: none */
	bool overlap;		/* the test samples may have been trained on */
};

typedef int trained_use(const struct trained *trained, const struct job *job,
			const struct trained_flags *flags, struct error *err);

/*
 * Calls `use` with the model that the first operand names, and the job of its recipe. The operand
 * is a run directory or the name of a run (for its newest valid checkpoint), the directory of a
 * checkpoint (which is verified), or a safetensors file. Returns an exit status, after logging any
 * error. Rejects test data that has changed since training.
 */
int trained_run(const struct trained_flags *flags, trained_use *use);
/* Like trained_run, for inference: needs no test data, and needs training data only if the model
 * has no stored schema. */
int trained_run_alone(const struct trained_flags *flags, trained_use *use);

#endif
