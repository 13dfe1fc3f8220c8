/* Loads a trained model from a run, a checkpoint or a safetensors file. */
#ifndef DSTRAIN_CMD_TRAINED_TRAINED_H
#define DSTRAIN_CMD_TRAINED_TRAINED_H

#include <stdbool.h>

#include "cmd/cli/job_flags.h"
#include "cmd/trained/trained_find.h"

struct error;
struct job;

struct trained_flags {
	struct flags common;
	struct job_flags job;
	bool allow_changes;
	char *host; /* owner of the private layers; NULL: not given */
};

#define FLAG_HOST(at)                                                                          \
	.opt = { "host", OPT_TEXT, at, "", "use this host's personalised model (sync.only)" }, \
	.metavar = "NAME"

typedef int trained_use(const struct trained *trained, const struct job *job,
			const struct trained_flags *flags, struct error *err);

/* Inference needs no test data, and needs training data only if the model has no stored schema. */
enum trained_purpose { TRAINED_EVALUATION, TRAINED_INFERENCE };

/*
 * Calls `use` with the model that the first operand names, and the job of its recipe. The operand
 * is a run directory or the name of a run (for its newest valid checkpoint), the directory of a
 * checkpoint (which is verified), or a safetensors file. Returns an exit status, after logging any
 * error. Rejects test data that has changed since training.
 */
int trained_run(const struct trained_flags *flags, enum trained_purpose purpose, trained_use *use);

#endif
