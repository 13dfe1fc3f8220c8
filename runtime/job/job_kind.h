/* The kinds of job, and the properties in which they differ. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_KIND_H
#define DSTRAIN_RUNTIME_JOB_JOB_KIND_H

#include <stdbool.h>

struct settings;

enum job_kind_id {
	JOB_KIND_BUILTIN,
	JOB_KIND_SCRIPT,  /* a script that calls dstrain.attach or dstrain.init_process_group */
	JOB_KIND_COMMAND, /* an unchanged PyTorch script that communicates through dstrain */
	JOB_KIND_LAUNCH,  /* any program, which communicates by itself */
	JOB_KINDS
};

/* Bit set of the kinds that a recipe section applies to. */
enum job_owner {
	JOB_BUILTIN = 1 << JOB_KIND_BUILTIN,
	JOB_SCRIPT = 1 << JOB_KIND_SCRIPT,
	JOB_COMMAND = 1 << JOB_KIND_COMMAND,
	JOB_LAUNCH = 1 << JOB_KIND_LAUNCH,
	JOB_TRAINS = JOB_BUILTIN | JOB_SCRIPT, /* dstrain runs the training loop */
	JOB_SYNCS = JOB_TRAINS | JOB_COMMAND,  /* dstrain exchanges the gradients or weights */
	JOB_ANY = JOB_SYNCS | JOB_LAUNCH
};

struct job_kind {
	const char *key;	   /* the key or section that selects the kind; NULL: the default */
	const char *command_key;   /* of job->launch.command; NULL: the kind has no command */
	const char *directory_key; /* of job->launch.directory */
	/* Returns why the kind cannot have this key of other kinds. NULL: such keys are unknown. */
	const char *(*refusal)(const char *key);

	bool synchronises;    /* the ranks use dstrain's transport, and report their steps */
	bool divides_batch;   /* dstrain divides train.batch among the ranks */
	bool model_is_known;  /* the model can be built and timed before training starts */
	bool has_checkpoints; /* otherwise each attempt restarts the program, at its step 0 */
	bool runs_python;     /* each rank runs Python with dstrain's package */
};

extern const struct job_kind job_kinds[JOB_KINDS];

static inline enum job_owner job_kind_owner(enum job_kind_id id)
{
	return (enum job_owner)(1 << id);
}

/* If a recipe has the keys of several kinds, the last kind wins. */
enum job_kind_id job_kind_of(const struct settings *given);

#endif
