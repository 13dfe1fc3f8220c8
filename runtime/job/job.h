/* A job is a validated recipe whose names have been resolved to implementations. */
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
#include "runtime/job/job_kind.h"
#include "runtime/job/method.h"
#include "runtime/model/list.h"
#include "runtime/model/model.h"
#include "runtime/optim/optim.h"
#include "runtime/sync/core/sync.h"

struct gpu;
struct job_base;
struct location;
struct plan;
struct plan_list;
struct problems;
struct settings;

/* When to evaluate each rank's own weights on all test data, if the ranks' weights differ. */
enum eval_ranks { EVAL_RANKS_END, EVAL_RANKS_NO, EVAL_RANKS_ALWAYS };

/* Recovery policy of a command that loses a host. */
enum on_failure { ON_FAILURE_RESTART, ON_FAILURE_CONTINUE };

/* Top-level and training options that no implementation owns. */
struct job_params {
	char *name;
	size_t version; /* version of the defaults */
	size_t seed;
	char *hosts;
	struct opt_texts env;	    /* the program's variables; see cmd/recipe/variables.h */
	char *environment;	    /* auto, none or a file; NULL for a built-in model */
	struct opt_texts metrics;   /* formats in addition to metrics.jsonl */
	size_t epochs, steps;	    /* steps, if > 0, overrides epochs */
	double seconds;		    /* training time limit; 0: none */
	size_t batch;		    /* global batch size */
	size_t micro_batch;	    /* maximum samples per pass; 0: the rank's whole share */
	int share;		    /* enum share_rule */
	double max_share;	    /* of a command's rank, in multiples of the script's batch */
	int recompute;		    /* enum model_recompute */
	double clip;		    /* maximum L2 norm of the gradient; 0: none */
	struct opt_texts libraries; /* GPU libraries to send to hosts */
	int precision;		    /* enum gpu_precision */
	size_t threads;		    /* threads per rank */
	size_t eval_every;	    /* epochs; 0: only at the end */
	size_t eval_steps;	    /* if > 0, overrides eval_every */
	int eval_ranks;		    /* enum eval_ranks */
	struct opt_interval checkpoint_every; /* in steps or seconds */
	double max_interval_s;		      /* between checkpoints; 0: no limit */
	size_t checkpoint_keep;
	struct opt_texts class_weights; /* see class_weights.h */
	int best;			/* enum best_by: also keeps the best checkpoint */
	size_t patience;  /* evaluations without improvement before stopping; 0: never stop */
	double timeout_s; /* timeout of a single wait for another rank */
	char *port;	  /* "0", "40000" or "40000-40100" */
	struct opt_texts inputs;  /* further files to send with the program's directory */
	struct opt_texts outputs; /* the program's files to collect, relative to its directory */
	size_t outputs_limit;	  /* bytes of all its files to collect, if `outputs` is empty */
	double outputs_s;	  /* interval of collecting them; 0: only at the end */
	double stall_s;	     /* time without progress after which a script's run fails; 0: none */
	size_t max_restarts; /* of a command in an elastic run, after failures */
	int on_failure;	     /* enum on_failure */
	char *emulate, *emulate_rtt; /* network emulation files; NULL: none */
};

extern const char *const job_precisions[]; /* indexed by enum gpu_precision */

enum model_base { MODEL_BASE_STORED, MODEL_BASE_INT8 };

/* Options shared by presets and layer lists. */
struct model_params {
	int init;	 /* enum model_init_rule */
	char *init_from; /* safetensors file; NULL: random weights */
	size_t seed_offset;
	char *pretrained;	 /* a folder or a name on the hub; NULL: none */
	char *pretrained_commit; /* NULL for a folder */
	char *pretrained_folder; /* exists only on the machine that starts the run */
	struct opt_texts pretrained_weights;
	size_t lora_rank; /* see job_lora.h */
	double lora_alpha;
	struct opt_texts lora_targets, lora_tokens;
	int base; /* enum model_base */
};

/* A user's script that trains its own model. */
struct script_params {
	char *file;		    /* NULL: the recipe has a built-in model */
	struct opt_texts arguments; /* may be empty */
	struct opt_texts python;    /* interpreter, unless the hosts file sets one */
};

/* A command that runs once in each slot: launch.command or model.command. */
struct launch_params {
	struct opt_texts command; /* empty: the recipe has none */
	char *directory;	  /* NULL: the working directory */
};

enum parallel_wire { PARALLEL_WIRE_FP32, PARALLEL_WIRE_BF16 };
enum parallel_shard { PARALLEL_SHARD_NONE, PARALLEL_SHARD_OPTIMIZER };

/* The recipe that workers receive has a number of stages, and the planner's blocks and order. */
struct parallel_params {
	char *stages;		  /* a number, or "auto" */
	struct opt_counts blocks; /* of each stage; empty: equal numbers */
	struct opt_counts order;  /* ranks by replica, then stage, then member; empty: ascending */
	size_t tensor;
	int wire;  /* enum parallel_wire */
	int shard; /* enum parallel_shard */
};

/* Planner options. */
struct job_plan {
	char *links; /* auto, probe, none, or a file */
	size_t consensus_period;
	double probe_s;
	struct opt_texts hosts; /* names of the hosts that train; empty: all */
	char *replay;		/* a run directory or its plan.json; NULL: none */
	bool drop_hosts;
	int max_level; /* enum choice_level */
};

/* For a script, `data`, `model`, `device`, `optimizer` and `schedule` are empty. For a launched
 * command, the remaining parts also have their defaults. */
struct job {
	enum job_kind_id kind;
	struct job_params params;
	struct job_plan plan;
	struct part data, model, device, optimizer, schedule, sync, compressor, transport;
	struct exchange_params exchange_params;
	struct compress_rules compress_rules;
	struct layer_list layers; /* alternative to a preset */
	struct model_params model_params;
	struct job_base *base; /* see job_base.h; NULL without model.pretrained */
	struct script_params script;
	const char *snapshot;	  /* replaces the code in job_directory; borrowed, may be NULL */
	const char *private_file; /* completes a trained model's weights; borrowed, may be NULL */
	struct launch_params launch;
	struct shard_params shard;
	struct loader_params loader_params;
	struct optim_params optim_params;
	struct schedule_params schedule_params;
	struct sync_params sync_params;
	struct fault_params fault;
	struct parallel_params parallel;
};

/* A recipe section: its prefix, its options, and the registry of its implementations. */
struct job_section {
	enum job_owner owner;
	const char *prefix;	   /* "train.optimizer"; "" for the top level */
	const struct opt *options; /* may be NULL */
	size_t params_offset;	   /* offset in struct job of the struct that `options` fill */
	const struct registry *registry; /* may be NULL; the members below are then unused */
	const char *key, *fallback;	 /* the selecting key and its default: "name", "sgd" */
	size_t part_offset;		 /* offset in struct job of the struct part */
	/* Optional. Checks the section's values against each other, once they are read. */
	void (*check)(const struct job *job, const struct settings *given,
		      const struct settings *resolved, struct problems *problems);
};
extern const struct job_section job_sections[]; /* ends with prefix NULL */

/* All registries, including those without a recipe key (layers, losses); NULL-terminated. */
extern const struct registry *const job_registries[];

static inline const struct sync_strategy *job_strategy(const struct job *job)
{
	return PART_AS(&job->sync, struct sync_strategy);
}

static inline const struct method *job_method(const struct job *job)
{
	return method_of(&job->sync);
}

static inline const struct job_kind *job_kind(const struct job *job)
{
	return &job_kinds[job->kind];
}

/* The next four functions identify a kind. Shared code asks job_kind for a property instead. */
/* Returns true if the ranks run a command, job->launch. */
bool job_has_command(const struct job *job);
/* Returns true if the ranks run a script or a command instead of a built-in model. */
bool job_has_program(const struct job *job);
/* Returns true for launch.command, which communicates by itself. */
bool job_launches(const struct job *job);
/* Returns true for model.command: an unchanged PyTorch script that communicates through dstrain. */
bool job_adopts(const struct job *job);
/* Returns true if the recipe asks dstrain to build the Python environment. */
bool job_has_environment(const struct job *job);
/* Returns true if both sync and compress are `auto`; see job_auto.h. */
bool job_adapts(const struct job *job);
/* Returns true if `--auto` may change the batch shares of this job. */
bool job_changes_shares(const struct job *job);
/* Returns true if a command's batches may be divided unequally; see dstrain/_ddp/shares.py. */
bool job_takes_shares(const struct job *job);
bool job_continues(const struct job *job); /* on_failure is `continue` */
bool job_uses_nccl(const struct job *job); /* between hosts too */
bool job_data_on_hosts(const struct job *job);

/* Returns true if the job's strategy or compression needs a plan. */
bool job_wants_plan(const struct job *job);
/* Returns true if the job takes the fastest order and allreduce algorithm from a plan, provided
 * that the links are known. */
bool job_prefers_plan(const struct job *job);
/* Returns the default scheme for i = 0, then the schemes of the rules, and NULL after the last. */
const struct part *job_scheme_at(const struct job *job, size_t i);
/* Returns the recipe key of job_scheme_at(job, i), and its location in *place. */
const char *job_scheme_key(const struct job *job, size_t i, const struct settings *resolved,
			   struct location *place);
bool job_scheme_is_lossy(const struct part *scheme);
bool job_scheme_rounds_factors(const struct part *scheme);
/* Returns true if any tensor is compressed. */
bool job_compresses(const struct job *job);
/* Returns true if the ranks only add up their gradients, without compression or corruption. */
bool job_only_sums(const struct job *job);
/* Returns the name of the compression scheme, for messages. */
const char *job_scheme(const struct job *job);
/* Returns the first plan in the list that the job can use, or NULL. */
const struct plan *job_choose_plan(const struct job *job, const struct plan_list *list);
/* Returns job->sync_params with the order and the algorithm under `plan`, which may be NULL. */
struct sync_params job_follow_plan(const struct job *job, const struct plan *plan);

/* Returns true if the ranks' shares of a batch are set after the loaders have been built. */
bool job_shares_vary(const struct job *job);
/* Returns the global batch size for a dataset of `samples`. */
size_t job_batch(const struct job *job, size_t samples);
/* Returns the maximum samples per rank and step. */
size_t job_rank_batch(const struct job *job, size_t ranks);
/* Returns the steps between evaluations; 0: only at the end. */
size_t job_eval_interval(const struct job *job, size_t epoch_steps);
/* Returns true if training starts from existing weights. */
bool job_fine_tunes(const struct job *job);

/* Drops the options that only affect the initial weights, when resuming from a checkpoint. */
void job_begun(struct job *job);

/* Calls `visit` for every option of every table, with the struct that the option fills. */
typedef void job_visit(void *arg, const char *prefix, const struct opt *row, void *params);
void job_rows(struct job *job, job_visit *visit, void *arg);

/* Returns pointers to the values of all OPT_PATH and OPT_PATHS options: the files that workers
 * need. The job owns the paths, which may be replaced. The caller frees the array. */
char ***job_files(struct job *job, size_t *count);
/* Returns the directory of the user's program, which is uploaded to the hosts, or NULL if the
 * recipe has no program. The caller frees it. */
char *job_directory(const struct job *job);
/* Makes the job use a copy of job_directory. */
void job_set_directory(struct job *job, const char *copy);
/* Returns the script or the first word of the command, or NULL if the recipe has no program. */
const char *job_program(const struct job *job);

static inline bool job_has_outputs(const struct job *job)
{
	return job->params.outputs.count > 0 || job->params.outputs_limit > 0;
}

#endif
