/* Job: a recipe whose names are resolved to implementations and whose values are valid. */
#include "runtime/job/job.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/config/recipe.h"
#include "lib/config/setting.h"
#include "lib/plan/choice_search.h"
#include "lib/plan/plan.h"
#include "lib/protocol/output_files.h"
#include "lib/system/file.h"
#include "runtime/compress/core/compress.h"
#include "runtime/job/census.h"
#include "runtime/job/class_weights.h"
#include "runtime/job/feedback.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_base.h"
#include "runtime/job/job_check.h"
#include "runtime/job/job_lora.h"
#include "runtime/job/job_network.h"
#include "runtime/job/job_stages.h"
#include "runtime/job/share_rule.h"
#include "runtime/sync/auto.h"
#include "runtime/sync/registry.h"

static void settle_outputs(const struct opt_texts *outputs, const struct settings *resolved,
			   struct problems *problems)
{
	struct error err;

	for (size_t i = 0; i < outputs->count; i++)
		if (output_pattern_settle(outputs->values[i], &err) < 0)
			problems_add(problems, settings_find(resolved, "outputs")->value_location,
				     "outputs: %s", err.text);
}

/* "batch: {global: 512, share: measured}" sets train.batch and train.share. */
static void expand_batch(struct settings *given)
{
	static const char *const keys[][2] = {
		{ "train.batch", "train" }, /* the key itself is only a section */
		{ "train.batch.global", "train.batch" },
		{ "train.batch.share", "train.share" },
	};

	if (!settings_find(given, keys[1][0]) && !settings_find(given, keys[2][0]))
		return;
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		struct setting *found = settings_find(given, keys[i][0]);

		if (found)
			setting_rename(given, found, keys[i][1]);
	}
}

bool job_has_command(const struct job *job)
{
	return job->launch.command.count && job->launch.command.values[0][0];
}

bool job_has_program(const struct job *job)
{
	return job_program(job) != NULL;
}

bool job_launches(const struct job *job)
{
	return job_has_command(job) && job->kind == JOB_KIND_LAUNCH;
}

bool job_adopts(const struct job *job)
{
	return job_has_command(job) && job->kind == JOB_KIND_COMMAND;
}

bool job_has_environment(const struct job *job)
{
	return job->params.environment && strcmp(job->params.environment, "none") != 0;
}

void job_expand(struct settings *given)
{
	expand_batch(given);
	for (const struct job_section *s = job_sections; s->prefix; s++)
		if (s->registry)
			registry_expand(given, s->prefix, s->key);
	layer_list_expand(given, "model");
	method_expand(given);
}

/* Version of the defaults. Versions other than 1 and 2 are reported by the option's own check. */
static unsigned defaults_version(const struct settings *given)
{
	const struct setting *version = settings_find(given, "version");

	return version && version->count == 1 && strcmp(version->values[0], "1") == 0 ? 1 : 0;
}

/* True if a recipe of `owner` reads other sections with this prefix. */
static bool is_common(const char *prefix, enum job_owner owner)
{
	for (const struct job_section *s = job_sections; s->prefix; s++)
		if ((s->owner & owner) && strcmp(s->prefix, prefix) == 0)
			return true;
	return false;
}

static bool belongs(const struct job_section *section, const char *key, enum job_owner owner)
{
	size_t length = strlen(section->prefix);
	const char *rest = length ? key + length + 1 : key;

	if (strncmp(key, section->prefix, length) != 0)
		return false;
	if (!is_common(section->prefix, owner))
		return key[length] == '\0' || key[length] == '.';
	if (length && key[length] != '.')
		return false;
	for (const struct opt *row = section->options; row && row->key; row++)
		if (strcmp(rest, row->key) == 0)
			return true;
	return section->registry && strcmp(rest, section->key) == 0;
}

/* True if a section that `owner` reads has this key. */
static bool is_read(const char *key, enum job_owner owner)
{
	for (const struct job_section *s = job_sections; s->prefix; s++)
		if ((s->owner & owner) && belongs(s, key, owner))
			return true;
	return false;
}

/* A script has its own data, optimizer and device, a launched command has everything: settings of
 * these would change nothing. */
static void refuse(const struct job_section *section, const struct job *job, struct settings *given,
		   struct problems *problems)
{
	enum job_owner owner = job_kind_owner(job->kind);

	for (size_t i = 0; i < given->count; i++) {
		struct setting *entry = &given->entries[i];

		if (entry->used || is_read(entry->key, owner) ||
		    !belongs(section, entry->key, owner))
			continue;
		entry->used = true;
		if (strcmp(entry->key, "data.where") == 0)
			problems_add(problems, entry->place,
				     "data.where: applies only to built-in models; a script reads "
				     "its own data, so give it a path that exists on each host");
		else if (entry->kind != SETTING_SECTION)
			problems_add(problems, entry->place, "%s: %s", entry->key,
				     job_kind(job)->refusal(entry->key));
	}
}

static void read_section(const struct job_section *s, struct job *job, struct settings *given,
			 struct settings *resolved, struct problems *problems)
{
	char *base = (char *)job;

	if (s->registry == &models && layer_list_given(given, s->prefix))
		layer_list_read(&job->layers, given, s->prefix, resolved, problems);
	else if (s->registry)
		registry_read(s->registry, given, s->prefix, s->key, s->fallback,
			      (struct part *)(void *)(base + s->part_offset), resolved, problems);
	if (s->options)
		opt_read(s->options, given, s->prefix, base + s->params_offset, resolved, problems);
}

void job_read(struct job *job, struct settings *given, struct settings *resolved,
	      struct problems *problems)
{
	enum job_kind_id kind = job_kind_of(given);
	enum job_owner owner = job_kind_owner(kind);
	struct settings none = { 0 }, unused = { 0 };

	given->version = defaults_version(given);
	expand_batch(given);
	class_weights_expand(given);
	method_expand(given);
	if (owner & (JOB_LAUNCH | JOB_COMMAND))
		job_expand(given);
	if (owner != JOB_LAUNCH)
		sync_default_scheme(given);
	if (owner == JOB_BUILTIN)
		method_defaults(given);
	job->kind = kind;
	for (const struct job_section *s = job_sections; s->prefix; s++) {
		if (s->owner & owner)
			read_section(s, job, given, resolved, problems);
		else if (job_kind(job)->refusal)
			refuse(s, job, given, problems);
		if (!(s->owner & owner) && (s->owner & JOB_TRAINS) == JOB_TRAINS)
			read_section(s, job, &none, &unused, problems); /* the defaults */
	}
	settings_release(&unused);
	if (owner != JOB_LAUNCH)
		compress_rules_read(&job->compress_rules, given, "compress", resolved, problems);
	if (owner == JOB_BUILTIN) {
		job->base = job->model_params.pretrained ? job_base_new() : NULL;
		shard_read(given, &job->shard, resolved, problems);
		census_read_job(job);
		job_lora_check(job, given, resolved, problems);
	}
	if (owner != JOB_LAUNCH)
		sync_report_misplaced(given, problems);
	settings_report_unused(given, resolved, problems);
	sync_resolve(&job->sync);
	job_auto_read(job);
	feedback_settle(job);
	settle_outputs(&job->params.outputs, resolved, problems);
	job_check(job, resolved, problems);
}

int job_parse(struct job *job, const char *recipe, struct error *err)
{
	struct settings given = { 0 }, resolved = { 0 };
	struct problems problems = { 0 };
	int status = recipe_parse(&given, recipe, strlen(recipe), "recipe.yaml", &problems, err);

	if (status == 0) {
		job_read(job, &given, &resolved, &problems);
		if (problems.count)
			status = error_set(err, "%s", buf_text(&problems.text));
	}
	settings_release(&given);
	settings_release(&resolved);
	problems_release(&problems);
	return status;
}

struct model_env job_model_env(const struct job *job, const struct dataset *dataset)
{
	return (struct model_env){ .input = dataset->shape,
				   .sparse = dataset->sparse.start != NULL,
				   .classes = dataset->classes,
				   .labels = dataset->labels,
				   .vocabulary = dataset->vocabulary,
				   .masked = dataset->masked,
				   .recompute = (enum model_recompute)job->params.recompute,
				   .init = (enum model_init_rule)job->model_params.init,
				   .lora = job_lora(job),
				   .seed = job->params.seed + job->model_params.seed_offset };
}

int job_model_new(struct model **out, const struct job *job, const struct model_env *env,
		  struct error *err)
{
	if (job->base)
		return job_base_model_new(out, job, env, err);
	return job->layers.count ? model_new_listed(out, &job->layers, env, err)
				 : model_new(out, &job->model, env, err);
}

int job_model_outline(struct model **out, const struct job *job, const struct dataset *dataset,
		      struct error *err)
{
	struct model_env env = job_model_env(job, dataset);

	env.plan_only = true;
	env.max_batch = 1;
	return job_model_new(out, job, &env, err);
}

struct coder_span *job_spans(const struct model *model, size_t *count)
{
	const struct tensor *tensors = model_tensors(model, count);
	struct coder_span *spans = xcalloc(*count, sizeof(*spans));

	for (size_t i = 0; i < *count; i++)
		spans[i] = (struct coder_span){
			.name = tensors[i].name,
			.offset = tensors[i].offset,
			.count = tensors[i].count,
			.rows = tensors[i].shape.rank > 1 ? tensors[i].shape.dim[0] : 0,
			/* running statistics stay uncompressed: no gradient noise hides the
			 * error */
			.exact = tensors[i].rate > 0,
		};
	return spans;
}

bool job_wants_plan(const struct job *job)
{
	const struct sync_strategy *strategy = job_strategy(job);

	return sync_wants_groups(&job->sync) || strategy->chosen_by_plan ||
	       job->sync_params.order == SYNC_ORDER_PLANNED ||
	       job->sync_params.allreduce == COLL_HIERARCHICAL ||
	       (strategy->planning.wants_plan && strategy->planning.wants_plan(job->sync.params)) ||
	       (strategy->planning.wants_links &&
		strategy->planning.wants_links(job->sync.params)) ||
	       job_network_is_wanted(job);
}

const struct part *job_scheme_at(const struct job *job, size_t i)
{
	if (i > job->compress_rules.count)
		return NULL;
	return i == 0 ? &job->compressor : &job->compress_rules.items[i - 1].scheme;
}

const char *job_scheme_key(const struct job *job, size_t i, const struct settings *resolved,
			   struct location *place)
{
	const struct setting *given = settings_find(resolved, "compress.scheme");

	*place = (struct location){ 0 }; /* a launched program has no such key */
	if (i > 0)
		*place = job->compress_rules.items[i - 1].place;
	else if (given)
		*place = given->value_location;
	return i == 0 ? "compress.scheme" : "compress.rules";
}

bool job_scheme_is_lossy(const struct part *scheme)
{
	return PART_AS(scheme, struct compressor)->payload != PAYLOAD_SUMS;
}

bool job_compresses(const struct job *job)
{
	for (size_t i = 0; job_scheme_at(job, i); i++)
		if (job_scheme_is_lossy(job_scheme_at(job, i)))
			return true;
	return job_adapts(job);
}

bool job_only_sums(const struct job *job)
{
	return job_strategy(job)->only_sums && !job_compresses(job) &&
	       job->fault.kind == FAULT_NONE;
}

const char *job_scheme(const struct job *job)
{
	return job_scheme_is_lossy(&job->compressor) || job_adapts(job)
		       ? job->compressor.entry->name
		       : "compress.rules";
}

void job_plan_inputs(const struct job *job, const struct model *model, struct plan_env *env)
{
	const struct sync_strategy *strategy = job_strategy(job);
	struct choice_env limits = { .world = env->world };

	job_choice_model(job, model, &limits);
	env->adam = limits.adam;
	env->islands = true;
	env->skewed = job->shard.kind != SHARD_IID;
	env->equal_weights = limits.most <= CHOICE_QUANTISED;
	env->bytes = limits.bytes;
	env->seed = job->params.seed;
	env->scheme = job_scheme(job);
	env->consensus_period = (int)job->plan.consensus_period;
	env->bsp_overlap = plan_bsp_overlap(limits.bytes, limits.bucket_bytes);
	if (strategy->planning.configure)
		strategy->planning.configure(job->sync.params, env);
}

const struct plan *job_choose_plan(const struct job *job, const struct plan_list *list)
{
	struct sync_wish wish = { &job->sync, &job->sync_params, job_compresses(job) };

	return sync_choose(list, &wish);
}

bool job_shares_vary(const struct job *job)
{
	return job->params.share == SHARE_MEASURED || (job_adapts(job) && job_changes_shares(job));
}

size_t job_batch(const struct job *job, size_t samples)
{
	return job_method(job)->full_batch && samples ? samples : job->params.batch;
}

size_t job_rank_batch(const struct job *job, size_t ranks)
{
	if (job_adapts(job) && job_changes_shares(job))
		return choice_most_share(job->params.batch, ranks);
	return share_most((enum share_rule)job->params.share, job->params.batch, ranks);
}

size_t job_part_batch(const struct job *job, size_t samples)
{
	size_t most = job->params.micro_batch;

	if (most == 0 && job_stages(job) != 1)
		most = 1;
	return most && most < samples ? most : samples;
}

void job_set_batch(const struct job *job, size_t samples, struct model_env *env)
{
	env->max_batch = job_part_batch(job, samples);
	env->in_parts = env->max_batch < samples;
	if (env->part.stages > 1)
		env->part.in_flight =
			stages_in_flight(env->part.stage, env->part.stages,
					 stages_micro_batches(samples, env->max_batch));
}

void job_begun(struct job *job)
{
	free(job->model_params.init_from);
	job->model_params.init_from = NULL;
}

void job_rows(struct job *job, job_visit *visit, void *arg)
{
	for (const struct job_section *s = job_sections; s->prefix; s++) {
		char *base = (char *)job;
		struct part *part = (struct part *)(void *)(base + s->part_offset);

		for (const struct opt *row = s->options; row && row->key; row++)
			visit(arg, s->prefix, row, base + s->params_offset);
		if (!s->registry || !part->entry)
			continue;
		for (const struct opt *row = part->entry->options; row && row->key; row++)
			visit(arg, s->prefix, row, part->params);
	}
}

struct files {
	char ***fields;
	size_t count;
	bool without_data;
};

static void add_files(void *arg, const char *prefix, const struct opt *row, void *params)
{
	struct files *files = arg;
	size_t count;
	char **paths = opt_files(row, params, &count);

	if (files->without_data && strcmp(prefix, "data") == 0)
		return;
	for (size_t i = 0; paths && i < count; i++) {
		files->fields = xgrow(files->fields, files->count, sizeof(*files->fields));
		files->fields[files->count++] = &paths[i];
	}
}

char ***job_files(struct job *job, size_t *count)
{
	struct files files = { .without_data = job_data_on_hosts(job) };

	job_rows(job, add_files, &files);
	*count = files.count;
	return files.fields;
}

char *job_directory(const struct job *job)
{
	if (job_has_command(job))
		return xstrdup(job->launch.directory ? job->launch.directory : ".");
	return job->script.file ? path_parent(job->script.file) : NULL;
}

void job_set_directory(struct job *job, const char *copy)
{
	char **field = job_has_command(job) ? &job->launch.directory : &job->script.file;
	char *path = job_has_command(job) ? xstrdup(copy) : path_join(copy, path_base(*field));

	free(*field);
	*field = path;
}

const char *job_program(const struct job *job)
{
	return job_has_command(job) ? job->launch.command.values[0] : job->script.file;
}

void job_release(struct job *job)
{
	for (const struct job_section *s = job_sections; s->prefix; s++) {
		char *base = (char *)job;

		if (s->registry)
			part_release((struct part *)(void *)(base + s->part_offset));
		if (s->options)
			opt_release(s->options, base + s->params_offset);
	}
	compress_rules_release(&job->compress_rules);
	layer_list_release(&job->layers);
	job_base_free(job->base);
	*job = (struct job){ 0 };
}
