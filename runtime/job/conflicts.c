/*
 * Three tables decide which combinations are refused: the features, the conflicts between two
 * features, and the limits that follow from a property of the strategy. A strategy adds limits of
 * its own with sync_strategy.excludes.
 */
#include "runtime/job/conflicts.h"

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

enum strategy_property {
	NOISES_UPDATES,
	LEAVES_RANKS_BEHIND,
	IS_IN_LOCKSTEP,
	IS_ASYNC,
	USES_HEAD,
	CHOOSES_SAMPLES,
	EVALUATES,
	SCALES_LR,
	TARGETS_UPDATES,
	DOES_MORE_THAN_SUM,
	IS_RELAXED,
	LACKS_AGGREGATE,
	SENDS_RAW_WEIGHTS,
	USES_AGGREGATORS,
	SENDS_RAW_GRADIENTS,
	SENDS_TO_SINGLE_RANKS,
	SENDS_DELTAS,
};

/* Features that are not supported by any strategy with some property. */
struct limit {
	enum strategy_property property;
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

static bool is_version1(const struct job *job)
{
	const size_t *version = data_option(job, "version", OPT_COUNT);

	return job->params.version == 1 || (version && *version == 1);
}

const struct feature job_feature_table[FEATURE_COUNT] = {
	[FEATURE_SCRIPT] = { "model.script", "attached scripts", "use a built-in model" },
	[FEATURE_COMMAND] = { "model.command", "unchanged scripts", "use a built-in model" },
	[FEATURE_LAUNCH] = { "--launch", "--launch", "remove --launch" },
	[FEATURE_PRETRAINED] = { "model.pretrained", "pretrained models", "set model.preset=mlp" },
	[FEATURE_UNSPLITTABLE] = { "model.preset", "models other than gpt and llama",
				   "set model.preset to gpt or llama" },
	[FEATURE_ON_HOSTS] = { "data.where", "data that stays on the hosts", "remove data.where" },
	[FEATURE_SEPARATE_SHARDS] = { "data.shard", "separate shards", "set data.shard to iid" },
	[FEATURE_OTHER_FORMAT] = { "data.format", "formats other than csv, jsonl and npy",
				   "convert the files" },
	[FEATURE_TEXT_COLUMNS] = { "data.text", "free-text columns",
				   "move the columns from data.text to data.omit" },
	[FEATURE_ROW_GROUPS] = { "data.group", "groups of rows",
				 "remove data.group, and name the test rows in data.test" },
	[FEATURE_AUGMENT] = { "data.augment", "augmentation", "remove data.augment" },
	[FEATURE_VERSION1] = { "version", "the defaults of early releases",
			       "remove version and data.version" },
	[FEATURE_GPU] = { "train.device", "GPUs", "set train.device=cpu" },
	[FEATURE_MATRIX_OPTIMIZER] = { "train.optimizer", "optimizers of whole matrices",
				       "use sgd or adamw" },
	[FEATURE_CLIP] = { "train.clip", "gradient clipping", "remove train.clip" },
	[FEATURE_MICRO_BATCH] = { "train.micro_batch", "micro-batches",
				  "remove train.micro_batch" },
	[FEATURE_CLASS_WEIGHTS] = { "train.class_weights", "class weights",
				    "remove train.class_weights" },
	[FEATURE_MEASURED_SHARES] = { "train.share", "measured batch shares",
				      "set train.share to equal" },
	[FEATURE_COMMAND_SHARES] = { "train.share", "dividing a script's batches by speed",
				     "remove train.share" },
	[FEATURE_CONTINUE] = { "on_failure", "continuing without lost hosts", "remove on_failure" },
	[FEATURE_BEST] = { "checkpoint.best", "best checkpoints", "set checkpoint.best to none" },
	[FEATURE_STAGES] = { "parallel.stages", "pipeline stages", "remove parallel.stages" },
	[FEATURE_TENSOR] = { "parallel.tensor", "tensor parallelism", "remove parallel.tensor" },
	[FEATURE_SHARDED_STATE] = { "parallel.shard", "sharded optimizer state",
				    "remove parallel.shard", .owns_message = true },
	[FEATURE_RANK_ORDER] = { "parallel.order", "a given order of ranks",
				 "remove parallel.order" },
	[FEATURE_PRIVATE] = { "sync.only", "private layers", "remove sync.only",
			      .owns_message = true },
	[FEATURE_PLANNED_ORDER] = { "sync.order", "a planned order", "remove sync.order" },
	[FEATURE_ALLREDUCE] = { "sync.allreduce", "a choice of allreduce",
				"remove sync.allreduce" },
	[FEATURE_COMPRESSION] = { "compress.scheme", "compression", "remove the compress section",
				  .owns_message = true },
	[FEATURE_LOW_RANK] = { "compress.scheme", "low-rank compression", "choose another scheme",
			       .owns_message = true },
	[FEATURE_ROUNDED_FACTORS] = { "compress.bits", "rounding of low-rank factors",
				      "use bsp, or set compress.bits=32", .owns_message = true },
	[FEATURE_PRIVATE_SCHEME] = { "compress.scheme", "differential privacy",
				     "choose another scheme" },
	[FEATURE_OPEN_SCHEDULE] = { "compress.scheme",
				    "a scheme that adapts to the length of the run",
				    "choose another scheme" },
	[FEATURE_RATE_WEIGHTING] = { "compress.scheme", "weighting by the learning rate",
				     "remove compress.weighting" },
	[FEATURE_AUTO_SCHEME] = { "compress.scheme", "compress.scheme=auto", "name a scheme" },
	[FEATURE_RULES] = { "compress.rules", "compression rules", "remove compress.rules" },
	[FEATURE_FEEDBACK] = { "compress.feedback", "a choice of error feedback",
			       "remove compress.feedback" },
	[FEATURE_AUTO] = { "--auto", "--auto", "remove --auto",
			   .reason =
				   "which would put the whole model and all columns on each rank" },
	[FEATURE_REPLAY] = { "plan.replay", "replayed decisions", "remove plan.replay" },
	[FEATURE_EMULATE] = { "--emulate", "an emulated network", "remove --emulate" },
	[FEATURE_NCCL] = { "transport.name", "NCCL between hosts", "set transport=tcp" },
	[FEATURE_CORRUPTION] = { "fault.kind", "corrupted gradients", "remove fault.kind" },
	[FEATURE_NOISE] = { "fault.aggregate.scale", "noise on the aggregate",
			    "remove fault.aggregate", .owns_message = true },
	[FEATURE_GRADIENT_NOISE] = { "fault.aggregate.scale", "noise on summed gradients",
				     "remove fault.aggregate" },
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
	  "COMMAND_LINE" },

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
	{ FEATURE(CONTINUE), FEATURE(EMULATE), "which has no hosts to lose" },

	{ FEATURE(ADANET), FEATURES_PROGRAM | FEATURE(LAUNCH), NULL,
	  "use a model.preset or model.layers, or a sweep without --adanet" },
	{ FEATURE(ADANET), FEATURE(ON_HOSTS), "because it needs the training data on this machine",
	  "with data.where: hosts, use a sweep without --adanet" },
	{ FEATURE(ADANET), FEATURE(PRIVATE), "which give each rank a model of its own" },
	{ FEATURE(ADANET), FEATURE(BEST), "which would select the members on the test data" },
};

static bool has_property(const struct job *job, enum strategy_property property)
{
	const struct sync_strategy *strategy = job_strategy(job);

	switch (property) {
	case NOISES_UPDATES: return strategy->published;
	case LEAVES_RANKS_BEHIND: return strategy->async && strategy->uses_aggregators;
	case IS_IN_LOCKSTEP: return strategy->lockstep;
	case IS_ASYNC: return strategy->async;
	case USES_HEAD: return strategy->uses_head;
	case CHOOSES_SAMPLES: return strategy->compute;
	case EVALUATES: return strategy->evaluates;
	case SCALES_LR: return strategy->lr_factor;
	case TARGETS_UPDATES: return sync_targets_updates(strategy);
	case DOES_MORE_THAN_SUM: return !strategy->only_sums;
	case IS_RELAXED: return !strategy->only_sums && !job_adapts(job);
	case LACKS_AGGREGATE: return !strategy->only_sums && !strategy->aggregate;
	case SENDS_RAW_WEIGHTS: return strategy->payload == SYNC_PAYLOAD_RAW_WEIGHTS;
	case USES_AGGREGATORS: return strategy->uses_aggregators;
	case SENDS_RAW_GRADIENTS: return strategy->payload == SYNC_PAYLOAD_RAW_GRADIENTS;
	case SENDS_TO_SINGLE_RANKS:
		return strategy->payload == SYNC_PAYLOAD_UPDATES ||
		       strategy->payload == SYNC_PAYLOAD_NEIGHBOUR_DELTAS;
	case SENDS_DELTAS: return sync_sends_deltas(strategy);
	}
	return false;
}

/* The first row that excludes a feature gives the message. All parts of a divided model must take
 * the same steps, on the same samples. */
static const struct limit limits[] = {
	{ NOISES_UPDATES, FEATURES_PROGRAM | FEATURE(PRIVATE),
	  "because checkpoints would hold each client's state without noise", NULL,
	  "sync.noise_multiplier" },
	{ NOISES_UPDATES, FEATURE(ELASTIC) | FEATURE(CONTINUE) | FEATURE(ORPHANS),
	  "because the remaining ranks would exchange their weights without noise", NULL,
	  "sync.noise_multiplier" },
	{ NOISES_UPDATES, FEATURE(BEST) | FEATURE(ADANET),
	  "because scores without noise would select the model", NULL, "sync.noise_multiplier" },
	{ NOISES_UPDATES, FEATURES_LAYOUT | FEATURE(PRIVATE_SCHEME) | FEATURE(UNATTENDED),
	  "because the privacy loss would not be accounted for", NULL, "sync.noise_multiplier" },
	{ LEAVES_RANKS_BEHIND, FEATURES_LAYOUT | FEATURE(NOISE), "because it is asynchronous",
	  "remove sync.quorum and sync.deadline", "a quorum or a deadline" },
	{ IS_IN_LOCKSTEP, FEATURES_LAYOUT, "because it uses parameter servers",
	  "use bsp, or diloco on slow links" },
	{ IS_ASYNC, FEATURES_LAYOUT, "because it is asynchronous",
	  "use bsp, or diloco on slow links" },
	{ IS_ASYNC, FEATURE(CONTINUE), "because the ranks have no common steps",
	  "use bsp, or diloco on slow links" },
	{ USES_HEAD, FEATURES_PROGRAM,
	  "because it needs the last layer and the labels of a built-in classifier",
	  "use 'scaffold' or 'fedprox'" },
	{ USES_HEAD, FEATURES_LAYOUT | FEATURE(PRIVATE),
	  "because it needs the whole model on each rank", "use another strategy" },
	{ CHOOSES_SAMPLES, FEATURES_PROGRAM | FEATURE(MEASURED_SHARES),
	  "because it chooses the samples of each rank", "use 'adpsgd' against stragglers" },
	{ CHOOSES_SAMPLES, FEATURE(ON_HOSTS) | FEATURE(SEPARATE_SHARDS),
	  "because it needs all samples on every rank", "use 'adpsgd' against stragglers" },
	{ CHOOSES_SAMPLES, FEATURES_LAYOUT | FEATURE(PRIVATE),
	  "because it needs the whole model on each rank", "use another strategy" },
	{ EVALUATES, FEATURE(COMMAND), "because it compares the losses of several models",
	  "choose another strategy, or use dstrain.attach (see dstrain-script(7))" },
	{ SCALES_LR, FEATURE(SCRIPT) | FEATURE(PRIVATE),
	  "because it must control the optimizer of the whole model", "set both keys to 1",
	  "sync.accumulate or sync.lr_factor" },
	{ TARGETS_UPDATES, FEATURE(SHARDED_STATE) | FEATURE(NOISE),
	  "because each rank runs its own optimizer", "set compress.target=gradients",
	  "compressed updates" },
	{ TARGETS_UPDATES, FEATURE(COMMAND_SHARES), "because each rank runs its own optimizer",
	  "set compress.target=gradients", "compressed updates" },
	{ DOES_MORE_THAN_SUM, FEATURE(SHARDED_STATE), NULL, "use bsp" },
	{ DOES_MORE_THAN_SUM, FEATURE(RATE_WEIGHTING), NULL,
	  "use bsp with compress.target=gradients" },
	{ IS_RELAXED, FEATURE(COMMAND_SHARES),
	  "because only a sum of gradients can equal that of equal batches", "use bsp or --auto" },
	{ LACKS_AGGREGATE, FEATURE(NOISE), NULL, "use bsp, fedavg, fedprox, scaffold or fedgen" },
	{ SENDS_RAW_WEIGHTS, FEATURE(COMPRESSION), NULL, "use 'choco' or 'push_sum_compressed'" },
	{ USES_AGGREGATORS, FEATURE(COMPRESSION), NULL, "use sync.aggregation=allreduce alone",
	  "aggregators, a quorum or a deadline" },
	{ SENDS_RAW_GRADIENTS, FEATURE(COMPRESSION) },
	{ SENDS_TO_SINGLE_RANKS, FEATURE(LOW_RANK), "which requires an allreduce" },
	{ SENDS_DELTAS, FEATURE(ROUNDED_FACTORS), "which requires a sum of gradients" },
};

/* Returns false for the features that do not depend on a scheme. */
static bool scheme_has(const struct job *job, const struct part *scheme, enum feature_id id)
{
	const struct compressor *compressor = PART_AS(scheme, struct compressor);
	const struct compress_planning *planning = &compressor->planning;

	switch (id) {
	case FEATURE_COMPRESSION: return job_scheme_is_lossy(scheme);
	case FEATURE_LOW_RANK: return compressor->payload == PAYLOAD_FACTORS;
	case FEATURE_ROUNDED_FACTORS: return job_scheme_rounds_factors(scheme);
	case FEATURE_PRIVATE_SCHEME: return compressor->spent;
	case FEATURE_OPEN_SCHEDULE:
		return !job->params.steps && planning->needs_steps &&
		       planning->needs_steps(scheme->params);
	case FEATURE_RATE_WEIGHTING:
		return planning->needs_schedule && planning->needs_schedule(scheme->params);
	default: return false;
	}
}

/* Sets *index to the first of the job's schemes that has the feature, if there is one. */
static bool find_scheme(const struct job *job, enum feature_id id, size_t *index)
{
	const struct part *scheme;

	for (*index = 0; (scheme = job_scheme_at(job, *index)); ++*index)
		if (scheme->entry && scheme_has(job, scheme, id))
			return true;
	return false;
}

/* A feature that is neither here nor in scheme_has is a flag that the job does not record. */
uint64_t job_features(const struct job *job)
{
	const bool uses[FEATURE_COUNT] = {
		[FEATURE_SCRIPT] = job->script.file,
		[FEATURE_COMMAND] = job_adopts(job),
		[FEATURE_LAUNCH] = job_launches(job),
		[FEATURE_PRETRAINED] = job->base,
		[FEATURE_UNSPLITTABLE] = !job->model.entry || job->layers.count ||
					 !PART_AS(&job->model, struct preset)->splits,
		[FEATURE_ON_HOSTS] = job_data_on_hosts(job),
		[FEATURE_SEPARATE_SHARDS] =
			job->shard.kind != SHARD_IID && job->shard.kind != SHARD_HOSTS,
		[FEATURE_OTHER_FORMAT] =
			job->data.entry && !PART_AS(&job->data, struct data_format)->summarise,
		[FEATURE_TEXT_COLUMNS] = has_text_columns(job),
		[FEATURE_ROW_GROUPS] = has_row_groups(job),
		[FEATURE_AUGMENT] =
			job->loader_params.augment.crop || job->loader_params.augment.flip,
		[FEATURE_VERSION1] = is_version1(job),
		[FEATURE_GPU] = job->device.entry && strcmp(job->device.entry->name, "cpu") != 0,
		[FEATURE_MATRIX_OPTIMIZER] =
			job->optimizer.entry &&
			PART_AS(&job->optimizer, struct optimizer)->update_matrix,
		[FEATURE_CLIP] = job->params.clip > 0,
		[FEATURE_MICRO_BATCH] = job->params.micro_batch > 0,
		[FEATURE_CLASS_WEIGHTS] = !class_weights_none(&job->params.class_weights),
		[FEATURE_MEASURED_SHARES] = job->params.share == SHARE_MEASURED && !job_adopts(job),
		[FEATURE_COMMAND_SHARES] = job->params.share == SHARE_MEASURED && job_adopts(job),
		[FEATURE_CONTINUE] = job_continues(job),
		[FEATURE_BEST] = job->params.best != BEST_NONE,
		[FEATURE_STAGES] = job_stages(job) != 1,
		[FEATURE_TENSOR] = job->parallel.tensor > 1,
		[FEATURE_SHARDED_STATE] = job->parallel.shard != PARALLEL_SHARD_NONE,
		[FEATURE_RANK_ORDER] = job->parallel.order.count > 0,
		[FEATURE_PRIVATE] = job_selects_tensors(job),
		[FEATURE_PLANNED_ORDER] = job->sync_params.order == SYNC_ORDER_PLANNED,
		[FEATURE_ALLREDUCE] = job->sync_params.allreduce != COLL_AUTO,
		[FEATURE_AUTO_SCHEME] = job_chooses_scheme(job),
		[FEATURE_RULES] = job->compress_rules.count > 0,
		[FEATURE_FEEDBACK] = job->exchange_params.feedback,
		[FEATURE_AUTO] = job_adapts(job),
		[FEATURE_REPLAY] = job->plan.replay,
		[FEATURE_EMULATE] = job->params.emulate,
		[FEATURE_NCCL] = job_uses_nccl(job),
		[FEATURE_CORRUPTION] = job->fault.kind != FAULT_NONE,
		[FEATURE_NOISE] = fault_is_noisy(&job->fault),
		[FEATURE_GRADIENT_NOISE] = fault_is_noisy(&job->fault) && job->sync.entry &&
					   job_strategy(job)->only_sums,
	};
	uint64_t used = 0;
	size_t index;

	for (enum feature_id id = 0; id < FEATURE_COUNT; id++)
		if (uses[id] || find_scheme(job, id, &index))
			used |= FEATURE_BIT(id);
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
		if (has_property(job, limits[i].property))
			excluded |= limits[i].excludes;
	return excluded;
}

/* Requires that the strategy excludes the feature. */
static struct limit find_limit(const struct job *job, enum feature_id id)
{
	const struct sync_strategy *strategy = job_strategy(job);

	for (size_t i = 0; i < ARRAY_SIZE(limits); i++)
		if ((limits[i].excludes & FEATURE_BIT(id)) && has_property(job, limits[i].property))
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

	if (given && feature &&
	    find_scheme(search->job, (enum feature_id)(feature - job_feature_table), &index))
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
