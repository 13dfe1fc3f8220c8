/* Describes a job on a network to the planners. */
#include "cmd/planning/workload.h"

#include <math.h>

#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_load_model.h"
#include "lib/base/error.h"
#include "lib/plan/plan.h"
#include "runtime/backend/calibrate.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_plan.h"
#include "runtime/job/job_private.h"

struct workload workload_new(const struct workload_env *env)
{
	return (struct workload){
		.env = *env,
		.plan = { .links = env->links,
			  .host_of = env->host_of,
			  .world = env->world,
			  .compute_s = NAN },
		.choice = { .links = env->links, .host_of = env->host_of, .world = env->world },
	};
}

static void describe(struct workload *workload, const struct job *job, struct model *model)
{
	const struct job_load *load = workload->env.load;

	workload->job = job;
	workload->model = model = job_shared_part(job, model);
	job_plan_inputs(job, model, &workload->plan);
	calibrate_buckets(&workload->plan, job, model);
	job_choice_model(job, model, &workload->choice);
	job_choice_factors(model, &workload->choice);
	job_choice_steps(job, load->steps, load->epoch_steps, &workload->choice);
}

void workload_describe(struct workload *workload, struct model *model)
{
	describe(workload, &workload->env.load->job, model);
}

size_t workload_samples(const struct workload *workload)
{
	size_t world = (size_t)workload->env.world;

	return (workload->env.load->job.params.batch + world - 1) / world;
}

/* Reads the shape of the samples, unless that would delay the start. */
static void describe_data(const struct workload_env *env)
{
	struct job_load *load = env->load;
	struct model *model = NULL;
	struct error ignored; /* training reports it */

	if (!load->model_env.plan_only && load->job.data.entry && env->small_data)
		job_load_build(load, (size_t)env->world, &model, &ignored);
	model_free(model);
}

bool workload_outline(struct workload *workload, const struct job *job)
{
	const struct job_load *load = workload->env.load;
	struct model *model = NULL;
	struct error ignored; /* training reports it */
	struct model_env env;

	describe_data(&workload->env);
	env = load->model_env;
	job_set_batch(&load->job, workload_samples(workload), &env);
	if (env.plan_only)
		job_model_new(&model, &load->job, &env, &ignored);
	if (model)
		describe(workload, job, model);
	return model != NULL;
}

void workload_time_codec(struct workload *workload)
{
	calibrate_codec(&workload->plan.codec, workload->job, workload->model,
			workload->env.load->steps, workload->env.ranks_here);
}

/* The copy borrows everything. */
static struct job faulty_job(const struct workload *workload)
{
	struct job job = *workload->job;

	job.fault = *workload->env.faults;
	return job;
}

void workload_add_faults(const struct workload *workload, struct plan_env *plan)
{
	struct job job = faulty_job(workload);

	calibrate_faults(plan, &job);
}

double *workload_rank_seconds(const struct workload *workload, double step_s)
{
	struct plan_env timed = workload->plan;
	struct job job = faulty_job(workload);

	timed.compute_s = step_s;
	return calibrate_ranks(&timed, &job);
}

void workload_release(struct workload *workload)
{
	model_free(workload->model);
	workload->model = NULL;
}
