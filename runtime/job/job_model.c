/* Builds a job's model. */
#include "runtime/job/job_model.h"

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/job/job.h"
#include "runtime/job/job_base.h"
#include "runtime/job/job_lora.h"
#include "runtime/job/job_parallel.h"
#include "runtime/job/job_stages.h"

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

void job_set_batch(const struct job *job, size_t samples, struct model_env *env)
{
	env->max_batch = job_part_batch(job, samples);
	env->in_parts = env->max_batch < samples;
	if (env->part.stages > 1)
		env->part.in_flight =
			stages_in_flight(env->part.stage, env->part.stages,
					 stages_micro_batches(samples, env->max_batch));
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
