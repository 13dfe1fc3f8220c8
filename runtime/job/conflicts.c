/*
 * Three tables decide which combinations are refused: the features, the conflicts between two
 * features, and the limits that follow from a property of the strategy. A strategy adds limits of
 * its own with sync_strategy.excludes.
 */
#include "runtime/job/conflicts.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/best.h"
#include "lib/config/setting.h"
#include "runtime/compress/core/compress.h"
#include "runtime/job/class_weights.h"
#include "runtime/job/job.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_parallel.h"
#include "runtime/job/job_private.h"
#include "runtime/job/share_rule.h"
#include "runtime/model/layer.h"
#include "runtime/sync/registry.h"

/* No feature of `these` can be used with a feature of `others`. The message is at the key of the
 * first. */
struct conflict {
	uint64_t these, others;
	const char *reason; /* may be NULL */
	const char *remedy; /* NULL: that of the second feature */
};

/* Features that are not supported by any strategy with some property. */
struct limit {
	bool (*applies)(const struct job *job);
	uint64_t excludes;
	const char *reason, *alternative; /* both may be NULL */
	const char *condition;		  /* the options that cause the property; may be NULL */
};

/* Returns the value of an option of the data format, or NULL if the format lacks the option. */
static const void *data_option(const struct job *job, const char *key, enum opt_type type)
{
	const struct opt *row = job->data.entry ? job->data.entry->options : NULL;

	for (; row && row->key; row++)
		if (row->type == type && strcmp(row->key, key) == 0)
			return (const char *)job->data.params + row->offset;
	return NULL;
}

static bool has_script(const struct job *job)
{
	return job->script.file;
}

static bool is_pretrained(const struct job *job)
{
	return job->base;
}

static bool is_unsplittable(const struct job *job)
{
	return !job->model.entry || job->layers.count ||
	       !PART_AS(&job->model, struct preset)->splits;
}

static bool has_separate_shards(const struct job *job)
{
	return job->shard.kind != SHARD_IID && job->shard.kind != SHARD_HOSTS;
}

static bool lacks_summary(const struct job *job)
{
	return job->data.entry && !PART_AS(&job->data, struct data_format)->summarise;
}

static bool has_text_columns(const struct job *job)
{
	const struct opt_texts *columns = data_option(job, "text", OPT_TEXTS);

	return columns && columns->count && columns->values[0][0];
}

static bool has_row_groups(const struct job *job)
{
	char *const *column = data_option(job, "group", OPT_TEXT);

	return column && *column;
}

static bool augments(const struct job *job)
{
	return job->loader_params.augment.crop || job->loader_params.augment.flip;
}

static bool is_version1(const struct job *job)
{
	const size_t *version = data_option(job, "version", OPT_COUNT);

	return job->params.version == 1 || (version && *version == 1);
}

static bool leaves_cpu(const struct job *job)
{
	return job->device.entry && strcmp(job->device.entry->name, "cpu") != 0;
}

static bool updates_matrices(const struct job *job)
{
	return job->optimizer.entry && PART_AS(&job->optimizer, struct optimizer)->update_matrix;
}

static bool clips(const struct job *job)
{
	return job->params.clip > 0;
}

static bool has_micro_batches(const struct job *job)
{
	return job->params.micro_batch > 0;
}

static bool has_class_weights(const struct job *job)
{
	return !class_weights_none(&job->params.class_weights);
}

static bool measures_shares(const struct job *job)
{
	return job->params.share == SHARE_MEASURED && !job_adopts(job);
}

static bool measures_command(const struct job *job)
{
	return job->params.share == SHARE_MEASURED && job_adopts(job);
}

static bool keeps_best(const struct job *job)
{
	return job->params.best != BEST_NONE;
}

static bool has_stages(const struct job *job)
{
	return job_stages(job) != 1;
}

static bool splits_matrices(const struct job *job)
{
	return job->parallel.tensor > 1;
}

static bool shards_state(const struct job *job)
{
	return job->parallel.shard != PARALLEL_SHARD_NONE;
}

static bool orders_ranks(const struct job *job)
{
	return job->parallel.order.count > 0;
}

static bool plans_order(const struct job *job)
{
	return job->sync_params.order == SYNC_ORDER_PLANNED;
}

static bool names_allreduce(const struct job *job)
{
	return job->sync_params.allreduce != COLL_AUTO;
}

static bool is_lossy(const struct job *job, const struct part *scheme)
{
	(void)job;
	return job_scheme_is_lossy(scheme);
}

static bool is_low_rank(const struct job *job, const struct part *scheme)
{
	(void)job;
	return PART_AS(scheme, struct compressor)->payload == PAYLOAD_FACTORS;
}

static bool rounds_factors(const struct job *job, const struct part *scheme)
{
	(void)job;
	return job_scheme_rounds_factors(scheme);
}

static bool is_private(const struct job *job, const struct part *scheme)
{
	(void)job;
	return PART_AS(scheme, struct compressor)->spent;
}

static bool lacks_steps(const struct job *job, const struct part *scheme)
{
	const struct compressor *compressor = PART_AS(scheme, struct compressor);

	return !job->params.steps && compressor->planning.needs_steps &&
	       compressor->planning.needs_steps(scheme->params);
}

static bool weights_by_rate(const struct job *job, const struct part *scheme)
{
	const struct compress_planning *planning = &PART_AS(scheme, struct compressor)->planning;

	(void)job;
	return planning->needs_schedule && planning->needs_schedule(scheme->params);
}

static bool has_rules(const struct job *job)
{
	return job->compress_rules.count > 0;
}

static bool has_feedback(const struct job *job)
{
	return job->exchange_params.feedback;
}

static bool replays(const struct job *job)
{
	return job->plan.replay;
}

static bool emulates(const struct job *job)
{
	return job->params.emulate;
}

static bool corrupts(const struct job *job)
{
	return job->fault.kind != FAULT_NONE;
}

static bool adds_noise(const struct job *job)
{
	return fault_is_noisy(&job->fault);
}

static bool adds_gradient_noise(const struct job *job)
{
	return adds_noise(job) && job->sync.entry && job_strategy(job)->only_sums;
}

const struct feature job_feature_table[FEATURE_COUNT] = {
	[FEATURE_SCRIPT] = { "model.script", "scripts that import dstrain", "use a built-in model",
			     has_script },
	[FEATURE_COMMAND] = { "model.command", "torchrun scripts", "use a built-in model",
			      job_adopts },
	[FEATURE_LAUNCH] = { "--launch", "--launch", "remove --launch", job_launches },
	[FEATURE_PRETRAINED] = { "model.pretrained", "pretrained models", "set model.preset=mlp",
				 is_pretrained },
	[FEATURE_UNSPLITTABLE] = { "model.preset", "models other than gpt and llama",
				   "set model.preset to gpt or llama", is_unsplittable },
	[FEATURE_ON_HOSTS] = { "data.where", "data that stays on the hosts", "remove data.where",
			       job_data_on_hosts },
	[FEATURE_SEPARATE_SHARDS] = { "data.shard", "separate shards", "set data.shard to iid",
				      has_separate_shards },
	[FEATURE_OTHER_FORMAT] = { "data.format", "formats other than csv, jsonl and npy",
				   "convert the files", lacks_summary },
	[FEATURE_TEXT_COLUMNS] = { "data.text", "free-text columns",
				   "move the columns from data.text to data.omit",
				   has_text_columns },
	[FEATURE_ROW_GROUPS] = { "data.group", "groups of rows",
				 "remove data.group, and name the test rows in data.test",
				 has_row_groups },
	[FEATURE_AUGMENT] = { "data.augment", "augmentation", "remove data.augment", augments },
	[FEATURE_VERSION1] = { "version", "the defaults of early releases",
			       "remove version and data.version", is_version1 },
	[FEATURE_GPU] = { "train.device", "GPUs", "set train.device=cpu", leaves_cpu },
	[FEATURE_MATRIX_OPTIMIZER] = { "train.optimizer", "optimizers of whole matrices",
				       "use sgd or adamw", updates_matrices },
	[FEATURE_CLIP] = { "train.clip", "gradient clipping", "remove train.clip", clips },
	[FEATURE_MICRO_BATCH] = { "train.micro_batch", "micro-batches", "remove train.micro_batch",
				  has_micro_batches },
	[FEATURE_CLASS_WEIGHTS] = { "train.class_weights", "class weights",
				    "remove train.class_weights", has_class_weights },
	[FEATURE_MEASURED_SHARES] = { "train.share", "measured batch shares",
				      "set train.share to equal", measures_shares },
	[FEATURE_COMMAND_SHARES] = { "train.share", "dividing a torchrun script's batches by speed",
				     "remove train.share", measures_command },
	[FEATURE_CONTINUE] = { "on_failure", "continuing without lost hosts", "remove on_failure",
			       job_continues },
	[FEATURE_BEST] = { "checkpoint.best", "best checkpoints", "set checkpoint.best to none",
			   keeps_best },
	[FEATURE_STAGES] = { "parallel.stages", "pipeline stages", "remove parallel.stages",
			     has_stages },
	[FEATURE_TENSOR] = { "parallel.tensor", "tensor parallelism", "remove parallel.tensor",
			     splits_matrices },
	[FEATURE_SHARDED_STATE] = { "parallel.shard", "sharded optimizer state",
				    "remove parallel.shard", shards_state, .owns_message = true },
	[FEATURE_RANK_ORDER] = { "parallel.order", "a given order of ranks",
				 "remove parallel.order", orders_ranks },
	[FEATURE_PRIVATE] = { "sync.only", "private layers", "remove sync.only",
			      job_selects_tensors, .owns_message = true },
	[FEATURE_PLANNED_ORDER] = { "sync.order", "a planned order", "remove sync.order",
				    plans_order },
	[FEATURE_ALLREDUCE] = { "sync.allreduce", "a choice of allreduce", "remove sync.allreduce",
				names_allreduce },
	[FEATURE_COMPRESSION] = { "compress.scheme", "compression", "remove the compress section",
				  .is_scheme = is_lossy, .owns_message = true },
	[FEATURE_LOW_RANK] = { "compress.scheme", "low-rank compression", "choose another scheme",
			       .is_scheme = is_low_rank, .owns_message = true },
	[FEATURE_ROUNDED_FACTORS] = { "compress.bits", "rounding of low-rank factors",
				      "use bsp, or set compress.bits=32",
				      .is_scheme = rounds_factors, .owns_message = true },
	[FEATURE_PRIVATE_SCHEME] = { "compress.scheme", "differential privacy",
				     "choose another scheme", .is_scheme = is_private },
	[FEATURE_OPEN_SCHEDULE] = { "compress.scheme",
				    "a scheme that adapts to the length of the run",
				    "choose another scheme", .is_scheme = lacks_steps },
	[FEATURE_RATE_WEIGHTING] = { "compress.scheme", "weighting by the learning rate",
				     "remove compress.weighting", .is_scheme = weights_by_rate },
	[FEATURE_AUTO_SCHEME] = { "compress.scheme", "compress.scheme=auto", "name a scheme",
				  job_chooses_scheme },
	[FEATURE_RULES] = { "compress.rules", "compression rules", "remove compress.rules",
			    has_rules },
	[FEATURE_FEEDBACK] = { "compress.feedback", "a choice of error feedback",
			       "remove compress.feedback", has_feedback },
	[FEATURE_AUTO] = { "--auto", "--auto", "remove --auto", job_adapts,
			   .reason =
				   "which would put the whole model and all columns on each rank" },
	[FEATURE_REPLAY] = { "plan.replay", "replayed decisions", "remove plan.replay", replays },
	[FEATURE_EMULATE] = { "--emulate", "an emulated network", "remove --emulate", emulates },
	[FEATURE_NCCL] = { "transport.name", "NCCL between hosts", "set transport=tcp",
			   job_uses_nccl },
	[FEATURE_CORRUPTION] = { "fault.kind", "corrupted gradients", "remove fault.kind",
				 corrupts },
	[FEATURE_NOISE] = { "fault.aggregate.scale", "noise on the aggregate",
			    "remove fault.aggregate", adds_noise, .owns_message = true },
	[FEATURE_GRADIENT_NOISE] = { "fault.aggregate.scale", "noise on summed gradients",
				     "remove fault.aggregate", adds_gradient_noise },
	[FEATURE_ELASTIC] = { "--ranks", "elastic training", "remove --ranks",
			      .reason = "because it needs every host" },
	[FEATURE_ORPHANS] = { "--orphans", "orphaned workers", "remove --orphans",
			      .reason = "because it resumes only from checkpoints" },
	[FEATURE_UNATTENDED] = { "--unattended", "an unattended run", "remove --unattended" },
	[FEATURE_ADANET] = { "--adanet", "an ensemble search", "remove --adanet" },
};

static const struct conflict conflicts[] = {
	{ FEATURE(ON_HOSTS), FEATURE(OTHER_FORMAT), NULL,
	  "convert the files, or simulate separate sites with data.shard" },
	{ FEATURE(ON_HOSTS), FEATURE(TEXT_COLUMNS),
	  "because a vocabulary would disclose the words of single rows" },
	{ FEATURE(ON_HOSTS), FEATURE(SEPARATE_SHARDS), "because each host trains on its own rows",
	  "remove data.shard" },
	{ FEATURE(ON_HOSTS), FEATURE(EMULATE), "because --emulate runs all ranks on one host",
	  "simulate the sites with data.where: here and data.shard" },
	{ FEATURE(ON_HOSTS), FEATURE(VERSION1) },

	{ FEATURES_PARALLEL, FEATURES_PROGRAM },
	{ FEATURES_LAYOUT, FEATURE(MEASURED_SHARES) },
	{ FEATURES_LAYOUT, FEATURE(ON_HOSTS),
	  "because all parts of the model need the same samples" },
	{ FEATURES_LAYOUT, FEATURE(NOISE), "which needs the whole model on each rank" },
	{ FEATURE(TENSOR), FEATURE(UNSPLITTABLE), NULL,
	  "remove the key to give each rank the whole model" },
	{ FEATURE(TENSOR) | FEATURE(SHARDED_STATE), FEATURE(MATRIX_OPTIMIZER), "such as muon",
	  "use adamw, or parallel.stages" },
	{ FEATURE(SHARDED_STATE), FEATURE(PRIVATE) | FEATURE(AUTO_SCHEME) },

	{ FEATURE(PRIVATE), FEATURES_PROGRAM, "whose optimizer state cannot be divided",
	  "describe the model with model.layers, or remove sync.only" },
	{ FEATURE(PRIVATE), FEATURES_LAYOUT },
	{ FEATURE(PRIVATE), FEATURE(AUTO), NULL, "choose a sync.strategy, such as fedavg" },

	{ FEATURE(OPEN_SCHEDULE), FEATURE(COMMAND), "whose length only the script knows",
	  "set train.steps to its number of optimizer steps" },
	{ FEATURE(RATE_WEIGHTING), FEATURES_PROGRAM, "which set their own learning rate",
	  "remove compress.weighting" },
	{ FEATURE(AUTO_SCHEME), FEATURES_LAYOUT, NULL,
	  "name a scheme instead of using --auto, and set parallel.stages to auto to have the "
	  "layout chosen" },
	{ FEATURE(RULES) | FEATURE(FEEDBACK) | FEATURE(PLANNED_ORDER), FEATURE(AUTO),
	  "which sets both sync and compress to auto",
	  "remove it, or name a strategy and a scheme" },
	{ FEATURE(AUTO), FEATURE(LAUNCH), "which leaves synchronisation to the program",
	  "to let dstrain exchange a PyTorch script's gradients, use: dstrain run --auto -- "
	  "COMMAND" },

	{ FEATURE(GRADIENT_NOISE), FEATURES_PROGRAM, NULL,
	  "set sync.strategy=fedavg to add it to the averaged weights" },

	{ FEATURE(ORPHANS), FEATURE(COMMAND), "whose workers keep no weights", "remove --orphans" },
	{ FEATURE(ORPHANS), FEATURES_PARALLEL, "because such runs resume only from checkpoints",
	  "remove --orphans" },
	{ FEATURE(ELASTIC), FEATURE(LAUNCH),
	  "because a launched program does not write dstrain's checkpoints", "remove --ranks" },
	{ FEATURE(ELASTIC), FEATURE(EMULATE) },
	{ FEATURE(REPLAY), FEATURE(ELASTIC) | FEATURE(UNATTENDED) },
	{ FEATURE(UNATTENDED), FEATURE(ON_HOSTS),
	  "because one site would receive the statistics and private tensors of all others",
	  "remove --unattended" },

	{ FEATURE(CONTINUE), FEATURE(NCCL), "whose collectives cannot be repeated" },
	{ FEATURE(CONTINUE), FEATURE(PRIVATE_SCHEME),
	  "because the remaining ranks would exchange their weights without noise",
	  "remove on_failure" },
	{ FEATURE(CONTINUE), FEATURE(UNATTENDED), "in which hosts cannot return",
	  "remove on_failure, or use --detach" },
	{ FEATURE(CONTINUE), FEATURE(EMULATE), "which has no hosts to lose" },

	{ FEATURE(ADANET), FEATURES_PROGRAM | FEATURE(LAUNCH), NULL,
	  "use a model.preset or model.layers, or a sweep without --adanet" },
	{ FEATURE(ADANET), FEATURE(ON_HOSTS), "because it needs the training data on this machine",
	  "with data.where: hosts, use a sweep without --adanet" },
	{ FEATURE(ADANET), FEATURE(PRIVATE), "which give each rank a model of its own" },
	{ FEATURE(ADANET), FEATURE(BEST), "which would select the members on the test data" },
};

static bool leaves_ranks_behind(const struct job *job)
{
	return job_strategy(job)->async && job_strategy(job)->uses_aggregators;
}

static bool is_in_lockstep(const struct job *job)
{
	return job_strategy(job)->lockstep;
}

static bool is_async(const struct job *job)
{
	return job_strategy(job)->async;
}

static bool uses_head(const struct job *job)
{
	return job_strategy(job)->uses_head;
}

static bool chooses_samples(const struct job *job)
{
	return job_strategy(job)->compute;
}

static bool evaluates(const struct job *job)
{
	return job_strategy(job)->evaluates;
}

static bool scales_lr(const struct job *job)
{
	return job_strategy(job)->lr_factor;
}

static bool targets_updates(const struct job *job)
{
	return sync_targets_updates(job_strategy(job));
}

static bool does_more_than_sum(const struct job *job)
{
	return !job_strategy(job)->only_sums;
}

static bool is_relaxed(const struct job *job)
{
	return does_more_than_sum(job) && !job_adapts(job);
}

static bool lacks_aggregate(const struct job *job)
{
	return does_more_than_sum(job) && !job_strategy(job)->aggregate;
}

static bool sends_raw_weights(const struct job *job)
{
	return job_strategy(job)->payload == SYNC_PAYLOAD_RAW_WEIGHTS;
}

static bool uses_aggregators(const struct job *job)
{
	return job_strategy(job)->uses_aggregators;
}

static bool sends_raw_gradients(const struct job *job)
{
	return job_strategy(job)->payload == SYNC_PAYLOAD_RAW_GRADIENTS;
}

static bool sends_to_single_ranks(const struct job *job)
{
	enum sync_payload payload = job_strategy(job)->payload;

	return payload == SYNC_PAYLOAD_UPDATES || payload == SYNC_PAYLOAD_NEIGHBOUR_DELTAS;
}

static bool sends_deltas(const struct job *job)
{
	return sync_sends_deltas(job_strategy(job));
}

static bool noises_updates(const struct job *job)
{
	return job_strategy(job)->published;
}

/* The first row that excludes a feature gives the message. All parts of a divided model must take
 * the same steps, on the same samples. */
static const struct limit limits[] = {
	{ noises_updates, FEATURES_PROGRAM | FEATURE(PRIVATE),
	  "because checkpoints would hold each client's state without noise", NULL,
	  "sync.noise_multiplier" },
	{ noises_updates, FEATURE(ELASTIC) | FEATURE(CONTINUE) | FEATURE(ORPHANS),
	  "because the remaining ranks would exchange their weights without noise", NULL,
	  "sync.noise_multiplier" },
	{ noises_updates, FEATURE(BEST) | FEATURE(ADANET),
	  "because scores without noise would select the model", NULL, "sync.noise_multiplier" },
	{ noises_updates, FEATURES_LAYOUT | FEATURE(PRIVATE_SCHEME) | FEATURE(UNATTENDED),
	  "because the privacy loss would not be accounted for", NULL, "sync.noise_multiplier" },
	{ leaves_ranks_behind, FEATURES_LAYOUT | FEATURE(NOISE), "because it is asynchronous",
	  "remove sync.quorum and sync.deadline", "a quorum or a deadline" },
	{ is_in_lockstep, FEATURES_LAYOUT, "because it uses parameter servers",
	  "use bsp, or diloco on slow links" },
	{ is_async, FEATURES_LAYOUT, "because it is asynchronous",
	  "use bsp, or diloco on slow links" },
	{ is_async, FEATURE(CONTINUE), "because the ranks have no common steps",
	  "use bsp, or diloco on slow links" },
	{ uses_head, FEATURES_PROGRAM,
	  "because it needs the last layer and the labels of a built-in classifier",
	  "use 'scaffold' or 'fedprox'" },
	{ uses_head, FEATURES_LAYOUT | FEATURE(PRIVATE),
	  "because it needs the whole model on each rank", "use another strategy" },
	{ chooses_samples, FEATURES_PROGRAM | FEATURE(MEASURED_SHARES),
	  "because it chooses the samples of each rank", "use 'adpsgd' against stragglers" },
	{ chooses_samples, FEATURE(ON_HOSTS) | FEATURE(SEPARATE_SHARDS),
	  "because it needs all samples on every rank", "use 'adpsgd' against stragglers" },
	{ chooses_samples, FEATURES_LAYOUT | FEATURE(PRIVATE),
	  "because it needs the whole model on each rank", "use another strategy" },
	{ evaluates, FEATURE(COMMAND), "because it compares the losses of several models",
	  "choose another strategy, or use dstrain.attach (see dstrain-script(7))" },
	{ scales_lr, FEATURE(SCRIPT) | FEATURE(PRIVATE),
	  "because it must control the optimizer of the whole model", "set both keys to 1",
	  "sync.accumulate or sync.lr_factor" },
	{ targets_updates, FEATURE(SHARDED_STATE) | FEATURE(NOISE),
	  "because each rank runs its own optimizer", "set compress.target=gradients",
	  "compressed updates" },
	{ targets_updates, FEATURE(COMMAND_SHARES), "because each rank runs its own optimizer",
	  "set compress.target=gradients", "compressed updates" },
	{ does_more_than_sum, FEATURE(SHARDED_STATE), NULL, "use bsp" },
	{ does_more_than_sum, FEATURE(RATE_WEIGHTING), NULL,
	  "use bsp with compress.target=gradients" },
	{ is_relaxed, FEATURE(COMMAND_SHARES),
	  "because only a sum of gradients can equal that of equal batches", "use bsp or --auto" },
	{ lacks_aggregate, FEATURE(NOISE), NULL, "use bsp, fedavg, fedprox, scaffold or fedgen" },
	{ sends_raw_weights, FEATURE(COMPRESSION), NULL, "use 'choco' or 'push_sum_compressed'" },
	{ uses_aggregators, FEATURE(COMPRESSION), NULL, "use sync.aggregation=allreduce alone",
	  "aggregators, a quorum or a deadline" },
	{ sends_raw_gradients, FEATURE(COMPRESSION) },
	{ sends_to_single_ranks, FEATURE(LOW_RANK), "which requires an allreduce" },
	{ sends_deltas, FEATURE(ROUNDED_FACTORS), "which requires a sum of gradients" },
};

/* Sets *index to the first of the job's schemes that has the feature, if there is one. */
static bool find_scheme(const struct job *job, const struct feature *feature, size_t *index)
{
	for (*index = 0; feature->is_scheme && job_scheme_at(job, *index); ++*index) {
		const struct part *scheme = job_scheme_at(job, *index);

		if (scheme->entry && feature->is_scheme(job, scheme))
			return true;
	}
	return false;
}

uint64_t job_features(const struct job *job)
{
	uint64_t used = 0;
	size_t index;

	for (enum feature_id id = 0; id < FEATURE_COUNT; id++) {
		const struct feature *feature = &job_feature_table[id];

		if (feature->is_used ? feature->is_used(job) : find_scheme(job, feature, &index))
			used |= FEATURE_BIT(id);
	}
	return used;
}

uint64_t conflicts_of_feature(enum feature_id id)
{
	uint64_t excluded = 0;

	for (size_t i = 0; i < ARRAY_SIZE(conflicts); i++) {
		if (conflicts[i].these & FEATURE_BIT(id))
			excluded |= conflicts[i].others;
		if (conflicts[i].others & FEATURE_BIT(id))
			excluded |= conflicts[i].these;
	}
	return excluded;
}

uint64_t conflicts_of_strategy(const struct job *job)
{
	uint64_t excluded;

	if (!job->sync.entry)
		return 0;
	excluded = job_strategy(job)->excludes;
	if (job_strategy(job)->method) /* it replaces the passes, which a program runs itself */
		excluded |= FEATURES_PROGRAM;
	for (size_t i = 0; i < ARRAY_SIZE(limits); i++)
		if (limits[i].applies(job))
			excluded |= limits[i].excludes;
	return excluded;
}

/* Requires that the strategy excludes the feature. */
static struct limit find_limit(const struct job *job, enum feature_id id)
{
	const struct sync_strategy *strategy = job_strategy(job);

	for (size_t i = 0; i < ARRAY_SIZE(limits); i++)
		if ((limits[i].excludes & FEATURE_BIT(id)) && limits[i].applies(job))
			return limits[i];
	return (struct limit){ .reason = job_feature_table[id].reason,
			       .alternative = strategy->alternative };
}

/* A search for the conflicts among the features `used` that involve a feature of `wanted`. */
struct conflict_search {
	const struct job *job;
	uint64_t used, wanted;
	const struct settings *resolved; /* NULL: messages have no location */
	struct problems *problems;
};

/* Adds "KEY: TEXT", for the key of a feature, or for sync.strategy if `feature` is NULL. */
static void report(const struct conflict_search *search, const struct feature *feature,
		   struct buf *text)
{
	const char *key = feature ? feature->key : "sync.strategy";
	const struct setting *given =
		search->resolved ? settings_first(search->resolved, key) : NULL;
	struct location location = given ? given->value_location : (struct location){ 0 };
	size_t index;

	if (given && feature && find_scheme(search->job, feature, &index))
		key = job_scheme_key(search->job, index, search->resolved, &location);
	if (given) {
		problems_add(search->problems, location, "%s: %s", key, buf_text(text));
	} else {
		buf_addf(&search->problems->text, "%s: ", key);
		problems_add_line(search->problems, buf_text(text));
	}
	buf_release(text);
}

static void add_clause(struct buf *text, const char *separator, const char *clause)
{
	if (clause)
		buf_addf(text, "%s%s", separator, clause);
}

static void report_limit(const struct conflict_search *search, enum feature_id id)
{
	const struct feature *feature = &job_feature_table[id];
	struct limit limit = find_limit(search->job, id);
	struct buf text = { 0 };

	buf_addf(&text, "%s'%s'", feature->owns_message ? "sync.strategy " : "",
		 search->job->sync.entry->name);
	add_clause(&text, " does not support ", feature->noun);
	add_clause(&text, " with ", limit.condition);
	add_clause(&text, ", ", limit.reason);
	add_clause(&text, "; ", feature->remedy);
	add_clause(&text, ", or ", limit.alternative);
	report(search, feature->owns_message ? feature : NULL, &text);
}

static void report_pair(const struct conflict_search *search, const struct conflict *conflict,
			const struct feature *first, const struct feature *second)
{
	struct buf text = { 0 };

	if (strcmp(first->noun, first->key) != 0)
		buf_addf(&text, "%s ", first->noun);
	add_clause(&text, "cannot be used with ", second->noun);
	add_clause(&text, ", ", conflict->reason);
	add_clause(&text, "; ", conflict->remedy ? conflict->remedy : second->remedy);
	report(search, first, &text);
}

static void search_pairs(const struct conflict_search *search, const struct conflict *conflict,
			 enum feature_id first)
{
	uint64_t others = conflict->others & search->used;

	if (!(search->wanted & FEATURE_BIT(first)))
		others &= search->wanted;
	for (enum feature_id second = 0; second < FEATURE_COUNT; second++)
		if (others & FEATURE_BIT(second))
			report_pair(search, conflict, &job_feature_table[first],
				    &job_feature_table[second]);
}

static void search_all(const struct conflict_search *search)
{
	uint64_t unsupported = conflicts_of_strategy(search->job) & search->wanted;

	for (enum feature_id id = 0; id < FEATURE_COUNT; id++) {
		if (unsupported & FEATURE_BIT(id))
			report_limit(search, id);
		for (size_t i = 0; i < ARRAY_SIZE(conflicts); i++)
			if (conflicts[i].these & search->used & FEATURE_BIT(id))
				search_pairs(search, &conflicts[i], id);
	}
}

void conflicts_report(const struct job *job, const struct settings *resolved,
		      struct problems *problems)
{
	uint64_t used = job_features(job);

	search_all(&(struct conflict_search){ job, used, used, resolved, problems });
}

int conflicts_check(const struct job *job, uint64_t added, struct error *err)
{
	SCOPED(problems_release) struct problems problems = { 0 };
	const char *text;

	search_all(&(struct conflict_search){ job, job_features(job) | added, added, NULL,
					      &problems });
	text = buf_text(&problems.text);
	return problems.count ? error_set(err, "%.*s", (int)strcspn(text, "\n"), text) : 0;
}

bool job_allows(const struct job *job, uint64_t added)
{
	return conflicts_check(job, added, IGNORE_ERROR) == 0;
}

bool job_allows_fixed_plan(const struct job *job)
{
	SCOPED(part_release) struct part strategy = part_default(&sync_strategies, "auto");
	struct job changed = *job;

	changed.sync = strategy;
	return !job_chooses_scheme(job) && !(job_features(job) & conflicts_of_strategy(&changed));
}
