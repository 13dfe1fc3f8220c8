/* Job: a recipe whose names are resolved to implementations and whose values are valid. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_H
#define DSTRAIN_RUNTIME_JOB_JOB_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/opt.h"
#include "lib/config/registry.h"
#include "runtime/compress/core/rules.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/loader.h"
#include "runtime/exchange/exchange.h"
#include "runtime/job/fault.h"
#include "runtime/model/list.h"
#include "runtime/model/model.h"
#include "runtime/optim/optim.h"
#include "runtime/sync/core/sync.h"

struct gpu;
struct plan;
struct plan_env;
struct plan_list;
struct problems;
struct settings;

/* Evaluation of each rank's own weights, where these differ, on all test data. */
enum eval_ranks { EVAL_RANKS_END, EVAL_RANKS_NO, EVAL_RANKS_ALWAYS };

/* Top-level and training options, which belong to no implementation. */
struct job_params {
	char *name;
	size_t version; /* version of the defaults */
	size_t seed;
	char *hosts;
	struct opt_texts metrics;	      /* formats beside metrics.jsonl */
	size_t epochs, steps;		      /* steps, if > 0, overrides epochs */
	double seconds;			      /* time limit of training; 0: none */
	size_t batch;			      /* global batch size */
	size_t micro_batch;		      /* maximum samples of a pass; 0: the share */
	int share;			      /* enum share_rule */
	bool recompute;			      /* activations, in the backward pass */
	double clip;			      /* maximum 2-norm of the gradient; 0: none */
	struct opt_texts libraries;	      /* for GPUs of hosts without them */
	int precision;			      /* enum gpu_precision */
	size_t threads;			      /* threads per rank */
	size_t eval_every;		      /* epochs; 0: only at the end */
	int eval_ranks;			      /* enum eval_ranks */
	struct opt_interval checkpoint_every; /* in steps, or seconds */
	size_t checkpoint_keep;
	struct opt_texts class_weights; /* see class_weights.h */
	int best;			/* enum best_by: also keeps the best checkpoint */
	size_t patience;  /* evaluations without a better one that end training; 0: none do */
	double timeout_s; /* limit of a single wait for data of other ranks */
	char *port;	  /* "0", "40000" or "40000-40100" */
	char *emulate, *emulate_rtt; /* files with links between ranks; NULL: none */
};

extern const char *const job_precisions[]; /* names, by enum gpu_precision */

/* Options common to presets and lists of layers. */
struct model_params {
	int init;	 /* enum model_init_rule */
	char *init_from; /* safetensors file; NULL: from the seed */
};

/* A program of the user's that trains its own model. */
struct script_params {
	char *file;		    /* NULL: the recipe has a built-in model */
	struct opt_texts arguments; /* may be empty */
	char *python;		    /* unless its host names one */
};

/* A program of the user's that does everything itself, one process in each slot. */
struct launch_params {
	struct opt_texts command; /* empty: the recipe has none */
	char *directory;	  /* NULL: the working directory */
};

/* Options of planning. */
struct job_plan {
	char *links; /* auto, probe, none, or a file */
	size_t consensus_period;
	double probe_s;
};

/* Parts that belong to a built-in model are empty for a script: data, model, device, optimizer,
 * schedule. Of a launched command the others have their defaults. */
struct job {
	struct job_params params;
	struct job_plan plan;
	struct part data, model, device, optimizer, schedule, sync, compressor, transport;
	struct exchange_params exchange_params;
	struct compress_rules compress_rules;
	struct layer_list layers; /* replaces a preset */
	struct model_params model_params;
	struct script_params script;
	const char *snapshot; /* replaces the code in job_directory; borrowed, may be NULL */
	struct launch_params launch;
	struct shard_params shard;
	struct loader_params loader_params;
	struct optim_params optim_params;
	struct schedule_params schedule_params;
	struct sync_params sync_params;
	struct fault_params fault;
};

/* What a section of a recipe belongs to, as a set. */
enum job_owner {
	JOB_BUILTIN = 1,
	JOB_SCRIPT = 2,
	JOB_TRAINS = JOB_BUILTIN | JOB_SCRIPT,
	JOB_LAUNCH = 4,
	JOB_ANY = JOB_TRAINS | JOB_LAUNCH
};

/* A section of a recipe: its prefix, its options, and the registry of its name. */
struct job_section {
	enum job_owner owner;
	const char *prefix;	   /* "train.optimizer"; "" for the top level */
	const struct opt *options; /* may be NULL */
	size_t params_offset;	   /* offset in struct job of the struct that `options` fill */
	const struct registry *registry; /* may be NULL, as may the rest */
	const char *key, *fallback;	 /* key and default of the name: "name", "sgd" */
	size_t part_offset;		 /* offset in struct job of the struct part */
};
extern const struct job_section job_sections[]; /* ends with prefix NULL */

/* All registries, also those that no recipe key names (layers, losses); NULL-terminated. */
extern const struct registry *const job_registries[];

/*
 * Reads a complete recipe. Errors, unknown keys included, go to `problems`; `resolved` gets every
 * key with its effective value, and is itself a valid recipe. `job` is releasable after errors,
 * too.
 */
void job_read(struct job *job, struct settings *given, struct settings *resolved,
	      struct problems *problems);

/* True if ranks run a program of the user's instead of training (launch.command). */
bool job_launches(const struct job *job);

/* Expands abbreviations of a recipe, so that --set can add to them. */
void job_expand(struct settings *given);

/* Model environment for a dataset; the caller fills in the rest. */
struct model_env job_model_env(const struct job *job, const struct dataset *dataset);
int job_model_new(struct model **out, const struct job *job, const struct model_env *env,
		  struct error *err);

/* One span for each tensor; caller frees. */
struct coder_span *job_spans(const struct model *model, size_t *count);

/* True if the job's strategy depends on a plan. */
bool job_wants_plan(const struct job *job);
/* True if ranks exchange anything but sums of float32. */
bool job_compresses(const struct job *job);
/* Name of the compression scheme, for messages. */
const char *job_scheme(const struct job *job);
/* Fills in the job's part of plan_env, for `bytes` of parameters; the caller adds the network and
 * the measurements. */
void job_plan_inputs(const struct job *job, double bytes, struct plan_env *env);
/* The first plan of the list that this job can follow; NULL: none. */
const struct plan *job_choose_plan(const struct job *job, const struct plan_list *list);

/* Opens the device of rank `index` of the `ranks_here` on this host. *out NULL: the processor. */
int job_device_open(struct gpu **out, const struct job *job, size_t index, size_t ranks_here,
		    struct error *err);

/* Maximum samples of one rank in a step. */
size_t job_rank_batch(const struct job *job, size_t ranks);
/* Samples of one pass of `samples` of a rank: all, or train.micro_batch of them. */
size_t job_part_batch(const struct job *job, size_t samples);
/* Sets the batch size of the passes in *env, for at most `samples` of one rank in a step. */
void job_set_batch(const struct job *job, size_t samples, struct model_env *env);
/* Memory of one rank beside its samples, in bytes. */
struct job_memory {
	double weights, gradient, slots, arena;
};
struct job_memory job_memory(const struct job *job, const struct model *model);

/* Drops options that only affect initial weights: these come from a checkpoint. */
void job_begun(struct job *job);

/* Calls `visit` for every option row of every table, with the struct that it fills. */
typedef void job_visit(void *arg, const char *prefix, const struct opt *row, void *params);
void job_rows(struct job *job, job_visit *visit, void *arg);

/* Files needed by workers: the values of OPT_PATH and OPT_PATHS rows, to be read or replaced by
 * another path (owned by the job). Caller frees the array. */
char ***job_files(struct job *job, size_t *count);
/* The directory of the user's program, which travels to the hosts with it; NULL: the recipe has no
 * program. Caller frees. */
char *job_directory(const struct job *job);
void job_release(struct job *job);

#endif
