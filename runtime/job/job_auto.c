/* Jobs whose ranks choose their strategy as they train. */
#include "runtime/job/job_auto.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/setting.h"
#include "lib/plan/choice_search.h"
#include "lib/plan/cost.h"
#include "lib/system/clock.h"
#include "runtime/compress/core/compress.h"
#include "runtime/device/cpu.h"
#include "runtime/device/thread_pool.h"
#include "runtime/job/job.h"
#include "runtime/sync/auto.h"
#include "runtime/sync/registry.h"

bool job_chooses_scheme(const struct job *job)
{
	return job->compressor.entry && PART_AS(&job->compressor, struct compressor)->placeholder;
}

void job_auto_read(struct job *job)
{
	if (job_chooses_scheme(job) && job->sync.entry && job_strategy(job)->chosen_by_plan)
		job->sync.entry = &sync_adaptive.entry;
}

/* Ranks with data of their own keep their samples, and exchange gradients in every step: the cost
 * of drifting apart depends on how much their data differ. */
void job_choice_inputs(const struct job *job, double bytes, struct choice_env *env)
{
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);
	bool common = job->shard.kind == SHARD_IID;

	env->bytes = bytes;
	env->bucket_bytes = (double)job->sync_params.bucket_bytes;
	env->batch = job_changes_shares(job) ? job->params.batch : 0;
	env->fewest = job->plan.drop_hosts && common && job_kind(job)->has_checkpoints;
	env->is_command = !job_kind(job)->has_checkpoints;
	if (env->is_command) /* DDP releases gradients in its own buckets, by default of 25 MiB */
		env->bucket_bytes = fmax(env->bucket_bytes, 25 << 20);
	env->adam = !optimizer || !optimizer->momentum;
	env->most = (enum choice_level)job->plan.max_level;
	if (!common && env->most > CHOICE_QUANTISED)
		env->most = CHOICE_QUANTISED;
}

/* Relaxed levels normalise by each rank's own samples, which must not be too few. */
void job_choice_model(const struct job *job, const struct model *model, struct choice_env *env)
{
	job_choice_inputs(job, (double)model_count(model) * sizeof(float), env);
	env->sums = model_sums(model);
	env->excludes[CHOICE_WEIGHTS] =
		env->sums && job->params.batch < JOB_FEW_SAMPLES * (size_t)env->world;
}

void job_choice_factors(const struct model *model, struct choice_env *env)
{
	size_t count;
	const struct tensor *tensors = model_tensors(model, &count);

	for (int i = 0; i < CHOICE_RANKS; i++) {
		env->factors[i] = (struct cost_factors){ .rank = (size_t)8 << i };
		for (const struct tensor *at = tensors; at < tensors + count; at++)
			cost_factors_add(&env->factors[i], env->factors[i].rank,
					 at->shape.rank > 1 ? at->shape.dim[0] : 0, at->count);
	}
}

double job_flops_per_s(const struct job *job, size_t ranks_here)
{
	enum { RANK = 32, SIDE = 256, ROUNDS = 5 };
	SCOPED_FREE float *x = xaligned((SIDE + RANK) * SIDE * sizeof(float));
	struct cpu_gemm gemm = {
		.m = RANK, .n = SIDE, .k = SIDE, .a = x, .b = x, .c = x + SIDE * SIDE
	};
	double least_s = INFINITY;

	for (int round = 0; round < ROUNDS; round++) {
		double began = clock_now();

		cpu_gemm(&gemm);
		least_s = fmin(least_s, clock_now() - began);
	}
	return 2 * RANK * SIDE * SIDE / least_s *
	       (double)thread_pool_size(job->params.threads, ranks_here);
}

void job_choice_steps(const struct job *job, size_t steps, size_t epoch_steps,
		      struct choice_env *env)
{
	size_t every[] = { steps, job_eval_interval(job, epoch_steps),
			   job->params.checkpoint_every.count };

	env->steps = steps;
	env->averages = 0;
	for (size_t i = 0; i < ARRAY_SIZE(every); i++)
		env->averages += every[i] ? 1 / (double)every[i] : 0;
}

static void parse_settings(struct settings *out, const char *settings)
{
	char *words = xstrdup(settings), *rest;

	for (char *key = strtok_r(words, " ", &rest); key; key = strtok_r(NULL, " ", &rest)) {
		char *value = key + strcspn(key, "=");

		if (*value)
			*value++ = '\0';
		settings_set(out, key, value, (struct location){ .file = "decision" });
		registry_expand(out, "sync", "strategy");
		registry_expand(out, "compress", "scheme");
	}
	free(words);
}

int job_chosen(struct job *out, const struct job *job, const char *settings, struct error *err)
{
	SCOPED(settings_release) struct settings given = { 0 }, resolved = { 0 };
	SCOPED(problems_release) struct problems problems = { 0 };
	const struct sync_strategy *strategy;

	*out = *job;
	out->sync = out->compressor = (struct part){ 0 };
	parse_settings(&given, settings);
	registry_read(&sync_strategies, &given, "sync", "strategy", NULL, &out->sync, &resolved,
		      &problems);
	registry_read(&compressors, &given, "compress", "scheme", NULL, &out->compressor, &resolved,
		      &problems);
	if (settings_find(&given, "compress.collective"))
		opt_read(exchange_options, &given, "compress", &out->exchange_params, &resolved,
			 &problems);
	if (settings_find(&given, "sync.allreduce"))
		opt_read(sync_options, &given, "sync", &out->sync_params, &resolved, &problems);
	out->sync_params.order = SYNC_ORDER_GIVEN; /* a decision has its own order */
	out->sync_params.bucket_bytes = job->sync_params.bucket_bytes;
	settings_report_unused(&given, &resolved, &problems);
	sync_resolve(&out->sync);
	strategy = job_strategy(out);
	if (problems.count)
		return error_set(err, "%s", buf_text(&problems.text));
	if (strategy->async || strategy->evaluates || strategy->chosen_by_plan)
		return error_set(err, "decision: sync.strategy '%s' cannot start during a run",
				 strategy->entry.name);
	return 0;
}

void job_chosen_release(struct job *job)
{
	part_release(&job->sync);
	part_release(&job->compressor);
}
