/* Finds the trained model that a command names by a run, a checkpoint or a file. */
#ifndef DSTRAIN_CMD_TRAINED_TRAINED_FIND_H
#define DSTRAIN_CMD_TRAINED_TRAINED_FIND_H

#include <stdbool.h>
#include <stdint.h>

#include "cmd/cli/job_flags.h"

struct error;
struct json;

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

/* Finds the model that `word` names; see trained_run. `recipe` (may be NULL) replaces the run's.
 * Returns an exit status. Release *out in any case. */
int trained_find(struct trained *out, const char *word, const char *recipe, struct error *err);
/* Selects the private layers of `host` (may be NULL) in the checkpoint of the model. Returns an
 * exit status. */
int trained_find_private(struct trained *out, const char *host, struct error *err);
void trained_release(struct trained *trained);

#endif
