/*
 * A method replaces the passes or the whole step of training, where a plain strategy only exchanges
 * gradients or weights. Each has a folder in runtime/methods, and is selected by a strategy that
 * points to it (sync_strategy.method). Methods train only built-in models, so
 * conflicts.c refuses scripts and commands for all of them.
 */
#ifndef DSTRAIN_RUNTIME_JOB_METHOD_H
#define DSTRAIN_RUNTIME_JOB_METHOD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct backend;
struct backend_env;
struct buf;
struct error;
struct job;
struct job_memory;
struct loop;
struct memory_env;
struct model;
struct model_env;
struct part;
struct problems;
struct settings;
struct sync_strategy;

/* The training loss at the start of the last quarter of a run, or after a later resume, and at its
 * end. */
struct loss_trend {
	uint64_t step; /* of `before` */
	double before, last;
};

/* Callbacks that complete and check a recipe. All are optional. */
struct method_rules {
	/* Rewrites shorthand keys. Called before and after --set is applied. */
	void (*expand)(struct settings *given);
	/* Adds the method's defaults for keys that are not given. */
	void (*defaults)(const struct sync_strategy *strategy, struct settings *given);
	/* Reports requirements that `excludes` cannot express. The job may be incomplete. */
	void (*check)(const struct job *job, const struct settings *resolved,
		      struct problems *problems);
	/* Fails if the whole model, which may be plan_only, cannot be trained on `ranks` ranks. */
	int (*check_model)(const struct job *job, const struct model *model, size_t ranks,
			   struct error *err);
	/* Appends a warning about the settings of a valid job. */
	void (*advise)(const struct job *job, const struct settings *resolved, size_t ranks,
		       struct buf *out);
	/* Appends a warning if a completed run has not converged. */
	void (*review)(const struct loss_trend *trend, struct buf *out);
};

struct method {
	bool splits_model; /* all ranks are members of one replica */
	bool full_batch;   /* a step uses all samples, and no optimizer */
	bool joins_tables; /* the hosts have different columns, and their rows are matched by ID */
	struct method_rules rules;

	/* Creates the rank's backend, which the caller frees with backend_free. */
	int (*create)(struct backend **out, const struct backend_env *env, struct error *err);
	/* Optional. Replaces job_memory_at; it may add to the job_memory of its own model. */
	int (*memory)(struct job_memory *out, const struct job *job, const struct model_env *whole,
		      const struct memory_env *env, struct error *err);
	/* Optional. Replaces train_step. */
	int (*step)(struct loop *loop, size_t index, struct error *err);
	/* Required if `create` sets backend.method_state, which this frees. */
	void (*free_state)(void *state);
};

/* Returns the method of a strategy. Without a method or a strategy, all members are zero. */
const struct method *method_of(const struct part *strategy);

/* These call the rule of the same name, if the method that the settings name has it. */
void method_expand(struct settings *given);
void method_defaults(struct settings *given);

#endif
