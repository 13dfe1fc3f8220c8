/* Job: a recipe whose names are resolved to implementations and whose values are valid. */
#include "runtime/job/job.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/config/setting.h"
#include "lib/plan/choice_search.h"
#include "lib/plan/plan.h"
#include "lib/system/file.h"
#include "runtime/compress/core/compress.h"
#include "runtime/job/share_rule.h"
#include "runtime/sync/auto.h"
#include "runtime/transport/transport_ops.h"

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

bool job_adapts(const struct job *job)
{
	return job->sync.entry == &sync_adaptive.entry;
}

bool job_takes_shares(const struct job *job)
{
	return job_adopts(job) && job->params.share != SHARE_EQUAL &&
	       (job_adapts(job) || job_strategy(job)->only_sums);
}

bool job_uses_nccl(const struct job *job)
{
	return job->transport.entry && PART_AS(&job->transport, struct transport)->nccl;
}

bool job_continues(const struct job *job)
{
	return job->params.on_failure == ON_FAILURE_CONTINUE;
}

/* A script loads its samples many steps ahead. */
bool job_changes_shares(const struct job *job)
{
	return job->data.entry && job->shard.kind == SHARD_IID && job->params.share == SHARE_EQUAL;
}

bool job_data_on_hosts(const struct job *job)
{
	return job->loader_params.where == DATA_ON_HOSTS;
}

static bool scheme_wants_links(const struct job *job)
{
	const struct part *part;

	for (size_t i = 0; (part = job_scheme_at(job, i)); i++) {
		const struct compressor *scheme = PART_AS(part, struct compressor);

		if (scheme && scheme->linking.wants_links &&
		    scheme->linking.wants_links(part->params))
			return true;
	}
	return false;
}

bool job_wants_plan(const struct job *job)
{
	const struct sync_strategy *strategy = job_strategy(job);

	return sync_wants_groups(&job->sync) || strategy->chosen_by_plan ||
	       job->sync_params.order == SYNC_ORDER_PLANNED ||
	       job->sync_params.allreduce == COLL_HIERARCHICAL ||
	       job->sync_params.allreduce == COLL_SPANNING_TREE ||
	       (strategy->planning.wants_plan && strategy->planning.wants_plan(job->sync.params)) ||
	       (strategy->planning.wants_links &&
		strategy->planning.wants_links(job->sync.params)) ||
	       scheme_wants_links(job);
}

/* NCCL and the parts of a divided model have their own order. */
bool job_prefers_plan(const struct job *job)
{
	const struct parallel_params *parallel = &job->parallel;

	if (job->sync_params.order != SYNC_ORDER_AUTO || job->sync_params.allreduce != COLL_AUTO)
		return false;
	if (!job_kind(job)->synchronises || job_uses_nccl(job))
		return false;
	if (parallel->stages && strcmp(parallel->stages, "1") != 0)
		return false;
	if (parallel->tensor > 1 || parallel->shard != PARALLEL_SHARD_NONE)
		return false;
	return job_strategy(job)->planning.any_order && !sync_wants_groups(&job->sync);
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

bool job_scheme_rounds_factors(const struct part *scheme)
{
	const struct compressor *compressor = PART_AS(scheme, struct compressor);

	return compressor->width && compressor->width(scheme->params);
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

static struct sync_wish wish_of(const struct job *job)
{
	struct sync_wish wish = { &job->sync, &job->sync_params, job_compresses(job),
				  .fastest = job_prefers_plan(job),
				  .is_script = !job_kind(job)->model_is_known };

	for (size_t i = 0; job_scheme_at(job, i); i++)
		wish.needs_sums |= job_scheme_rounds_factors(job_scheme_at(job, i));
	return wish;
}

const struct plan *job_choose_plan(const struct job *job, const struct plan_list *list)
{
	struct sync_wish wish = wish_of(job);

	return sync_choose(list, &wish);
}

struct sync_params job_follow_plan(const struct job *job, const struct plan *plan)
{
	struct sync_wish wish = wish_of(job);

	return sync_follow(plan, &wish);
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

size_t job_eval_interval(const struct job *job, size_t epoch_steps)
{
	const struct job_params *params = &job->params;

	return params->eval_steps ? params->eval_steps : params->eval_every * epoch_steps;
}

bool job_fine_tunes(const struct job *job)
{
	return job->model_params.pretrained || job->model_params.init_from;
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
	for (size_t i = 0; paths && i < count; i++)
		ARRAY_APPEND(files->fields, files->count, &paths[i]);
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
