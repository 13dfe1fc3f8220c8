/* A built-in model as a rank trains it, with its data and its optimizer. */
#include "runtime/train/builtin.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/file_watch.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/loader.h"
#include "runtime/data/core/notes.h"
#include "runtime/data/core/pooled.h"
#include "runtime/data/schema/stored.h"
#include "runtime/gpu/device.h"
#include "runtime/gpu/gpu.h"
#include "runtime/gpu/gpu_blas.h"
#include "runtime/gpu/gpu_mirror.h"
#include "runtime/infer/evaluate.h"
#include "runtime/infer/predict.h"
#include "runtime/job/backend.h"
#include "runtime/job/class_weights.h"
#include "runtime/job/job.h"
#include "runtime/job/job_parallel.h"
#include "runtime/model/gpu_model.h"
#include "runtime/optim/optim.h"
#include "runtime/sync/core/sync.h"
#include "runtime/train/gpu_group.h"
#include "runtime/train/parallel.h"
#include "runtime/train/rank_state.h"
#include "runtime/train/stages.h"

struct builtin {
	struct backend backend;
	struct rank_state own;
	const struct job *job;
	struct file_watch *inputs;
	const struct batch *batch; /* of the step */
	size_t step, ranks_here;
	struct class_weights *weights; /* NULL: all samples have the same weight */
	struct batch weighted;
	struct gpu_group gpus;
	struct sync *sync;	  /* NULL until the start */
	struct model_peers peers; /* of layers that sum over ranks */
	bool isolated;		  /* see struct backend_peers */
	bool same_updates;	  /* the GPUs of all ranks compute bit-identical updates */
	bool resident;		  /* the optimizer runs on the GPU */
	struct parallel parallel;
	struct stages *stages;	/* NULL: no pipeline */
	bool duplicates_scores; /* another member of the stage reports them */
};

static struct builtin *builtin_of(struct backend *backend)
{
	return (struct builtin *)(void *)backend;
}

static const struct builtin *builtin_is(const struct backend *backend)
{
	return (const struct builtin *)(const void *)backend;
}

static bool builtin_add_up(void *arg, float *x, size_t count, bool derivatives)
{
	const struct builtin *builtin = arg;

	return sync_sum(builtin->sync, x, count, derivatives);
}

/* Call it after joining, as other ranks may have rejected GPUs. */
static void describe_gpu(struct builtin *builtin)
{
	const char *note = builtin->gpus.note;
	SCOPED_FREE char *gpu =
		device_describe(builtin->own.gpu, job_precisions[builtin->job->params.precision],
				builtin->ranks_here);

	free(builtin->backend.report.device);
	builtin->backend.report.device =
		xasprintf("%s%s%s", gpu, note ? "; " : "", note ? note : "");
}

/* Elementwise updates give the same bits on all GPUs. Matrix multiplications do so only with the
 * same model of GPU and the same cuBLAS. */
static int compare_gpus(struct builtin *builtin, const struct backend_peers *peers,
			struct error *err)
{
	const struct gpu *gpu = builtin->own.gpu;
	const struct job *job = builtin->job;
	char name[2 * GPU_NAME] = "";
	bool alike;

	if (!builtin->gpus.everywhere)
		return 0;
	snprintf(name, sizeof(name), "%s %d", gpu_name(gpu),
		 gpu_blas(gpu) ? gpu_blas(gpu)->version : 0);
	if (coll_equal(peers->net, peers->world, name, sizeof(name), &alike, err) < 0)
		return -1;
	builtin->same_updates = alike || !PART_AS(&job->optimizer, struct optimizer)->update_matrix;
	builtin->backend.compares = alike && peers->world->count > 1 && job_only_sums(job);
	return 0;
}

static void join_parts(struct builtin *builtin, const struct backend_peers *peers)
{
	struct optim_peers optim;

	parallel_join(&builtin->parallel, peers);
	optim = parallel_optim_peers(&builtin->parallel);
	optim_set_peers(builtin->own.optim, &optim);
	builtin->duplicates_scores = optim.duplicates;
	if (builtin->stages)
		stages_join(builtin->stages, peers);
}

static int builtin_join(struct backend *backend, const struct backend_peers *peers,
			const struct group **summing, struct error *err)
{
	struct builtin *builtin = builtin_of(backend);
	struct gpu_group *gpus = &builtin->gpus;

	if (job_divides_state(builtin->job))
		join_parts(builtin, peers);
	if (builtin->job->parallel.tensor > 1 &&
	    parallel_join_members(&builtin->parallel, backend, builtin->job, builtin->own.gpu,
				  err) < 0)
		return -1;
	if (builtin->weights &&
	    class_weights_share(builtin->weights, peers->net, peers->world, err) < 0)
		return -1;
	if (gpu_group_join(gpus, builtin->job, &builtin->own, peers, err) < 0)
		return -1;
	if (builtin->own.gpu)
		describe_gpu(builtin);
	if (gpus->joined)
		*summing = &gpus->rest;
	if (gpus->ring)
		gpu_model_join(backend->model, gpus->ring, gpus->apart, gpus->leads);
	builtin->isolated = peers->isolated;
	builtin->peers = (struct model_peers){ builtin_add_up, builtin };
	if (peers->world->count > 1 && !builtin->isolated &&
	    sync_adds_up(job_strategy(builtin->job)))
		model_set_peers(backend->model, &builtin->peers);
	return compare_gpus(builtin, peers, err);
}

/*
 * Keeps the weights on the GPU. The optimizer runs there too, unless the ranks must stay identical
 * and their devices round differently, and the gradient stays there unless the host needs it. Both
 * depend on the strategy, which may change between steps. Calibration has no strategy.
 */
static int place_state(struct builtin *builtin, struct error *err)
{
	struct backend *backend = &builtin->backend;
	struct sync *sync = builtin->sync;
	bool keeps;

	if (!builtin->own.gpu)
		return 0;
	builtin->resident = !sync || builtin->same_updates || !sync_is_replicated(sync);
	keeps = !sync || (builtin->resident && !backend->tolerates && !builtin->isolated &&
			  !fault_is_noisy(&builtin->job->fault) && sync_leaves_gradient(sync));
	gpu_model_keep(backend->model, backend->weight);
	gpu_model_keep_gradient(backend->model, keeps);
	optim_scale(builtin->own.optim, keeps && sync ? sync_take_scale(sync) : 1);
	return optim_move(builtin->own.optim, builtin->resident ? builtin->own.gpu : NULL, err);
}

static int builtin_start(struct backend *backend, struct sync *sync, struct error *err)
{
	struct builtin *builtin = builtin_of(backend);

	builtin->sync = sync;
	if (sync && sync_pools(sync) && builtin->job->shard.kind != SHARD_IID && !builtin->isolated)
		model_set_peers(backend->model, &builtin->peers);
	return place_state(builtin, err);
}

static void builtin_share(struct backend *backend, size_t first, size_t count)
{
	loader_share(builtin_of(backend)->own.loader, first, count);
}

static int builtin_load(struct backend *backend, size_t step, double *part, struct error *err)
{
	struct builtin *builtin = builtin_of(backend);

	if (builtin->sync && job_adapts(builtin->job))
		model_set_peers(backend->model,
				sync_is_replicated(builtin->sync) ? &builtin->peers : NULL);
	builtin->batch = loader_step(builtin->own.loader, step);
	if (builtin->weights) {
		builtin->weighted = class_weights_add(builtin->weights, builtin->batch);
		builtin->batch = &builtin->weighted;
	}
	builtin->step = step;
	*part = (double)builtin->batch->count / (double)builtin->batch->total;
	return file_watch_check_mapped(builtin->inputs, err);
}

/* Fails if the GPU did, so that nobody saves what is left on the host. */
static int builtin_lend(struct backend *backend, const struct sync_range *range, struct error *err)
{
	struct builtin *builtin = builtin_of(backend);

	if (!builtin->own.gpu)
		return 0;
	gpu_mirror_borrow(gpu_model_mirror(backend->model), range->offset, range->count,
			  range->writes);
	if (range->slots)
		optim_borrow(builtin->own.optim, range->offset, range->count, range->writes);
	return model_check(backend->model, err);
}

/* Blames `otherwise` unless a tensor or a layer is not finite. */
static int builtin_diverged(struct backend *backend, const struct batch *part,
			    const char *otherwise, struct error *err)
{
	const char *where;

	if (parallel_check(&builtin_of(backend)->parallel, err) < 0 ||
	    backend_fetch(backend, err) < 0)
		return -1;
	where = model_nonfinite(backend->model, backend->weight, part);
	return error_as(err, ERROR_DIVERGED,
			"the loss became NaN or infinite at step %zu (first seen in '%s'); try a "
			"lower train.optimizer.lr or gradient clipping (train.clip)",
			builtin_of(backend)->step + 1, where ? where : otherwise);
}

/* Runs both passes of each micro-batch. The gradients are final, and go to `ready`, in the last. */
static int run_whole(struct backend *backend, model_ready *ready, void *arg,
		     struct backend_step *out, struct error *err)
{
	struct model *model = backend->model;
	struct builtin *builtin = builtin_of(backend);
	struct batch part = { 0 };

	while (model_micro_batch(model, builtin->batch, &part)) {
		struct score own;

		model_forward_training(model, backend->weight, &part, backend->grad, &own);
		if (model_check(model, err) < 0)
			return -1;
		if (!isfinite(own.loss_sum) && !backend->tolerates)
			return builtin_diverged(backend, &part, model_loss_name(model), err);
		model_backward(model, backend->weight, &part, backend->grad, ready, arg);
		score_add(&out->score, &own);
	}
	return model_check(model, err);
}

static int run_stages(struct backend *backend, model_ready *ready, void *arg,
		      struct backend_step *out, struct error *err)
{
	struct builtin *builtin = builtin_of(backend);
	struct stages_call call = { .weight = backend->weight,
				    .batch = builtin->batch,
				    .grad = backend->grad,
				    .ready = ready,
				    .pass_done = out->pass_done,
				    .arg = arg,
				    .strict = !backend->tolerates };
	struct error why;

	if (stages_run(builtin->stages, &call, out, &why) == 0)
		return 0;
	*err = why;
	return why.kind == ERROR_DIVERGED ? builtin_diverged(backend, NULL, why.text, err) : -1;
}

static int builtin_gradients(struct backend *backend, model_ready *ready, void *arg,
			     struct backend_step *out, struct error *err)
{
	struct builtin *builtin = builtin_of(backend);

	builtin->parallel.waited_s = 0;
	if (place_state(builtin, err) < 0 ||
	    (builtin->stages ? run_stages : run_whole)(backend, ready, arg, out, err) < 0 ||
	    parallel_check(&builtin->parallel, err) < 0)
		return -1;
	if (builtin->duplicates_scores)
		out->score = (struct score){ 0 };
	return gpu_group_check(&builtin->gpus, err);
}

static int run_optimizer(struct backend *backend, size_t done, struct backend_step *out,
			 struct error *err)
{
	struct builtin *builtin = builtin_of(backend);
	struct model *model = backend->model;
	struct optim *optim = builtin->own.optim;
	struct sync_range all = { .count = model_count(model), .writes = true };
	double factor = builtin->sync ? sync_lr_factor(builtin->sync) : 1;

	if (factor == 0)
		return 0;
	optim_scale_lr(optim, factor);
	out->lr = optim_lr(optim, done);
	if (!builtin->resident) {
		if (builtin->gpus.ring)
			gpu_model_spread_gradient(model, backend->grad);
		if (gpu_group_check(&builtin->gpus, err) < 0 ||
		    builtin_lend(backend, &all, err) < 0)
			return -1;
		out->norm = optim_step(optim, done, backend->weight, backend->grad);
		return 0;
	}
	gpu_mirror_upload(gpu_model_mirror(model)); /* the rank may have run no pass in this step */
	gpu_model_load_gradient(model, backend->grad);
	if (gpu_group_check(&builtin->gpus, err) < 0)
		return -1;
	out->norm = optim_step(optim, done, gpu_model_weight(model), gpu_model_gradient(model));
	gpu_mirror_changed(gpu_model_mirror(model));
	return 0;
}

static int builtin_update(struct backend *backend, size_t done, struct backend_step *out,
			  struct error *err)
{
	struct parallel *parallel = &builtin_of(backend)->parallel;

	if (run_optimizer(backend, done, out, err) < 0 || parallel_check(parallel, err) < 0 ||
	    parallel_gather_shards(parallel, backend, err) < 0)
		return -1;
	out->waited_s += parallel->waited_s;
	return 0;
}

static int builtin_reconcile(struct backend *backend, struct error *err)
{
	return parallel_reconcile(&builtin_of(backend)->parallel, backend, err);
}

/* Gives every stage the score that stage 0 computes. Returns false on failure. */
static bool score_on_stages(struct builtin *builtin, const float *weight, const struct batch *batch,
			    struct score *score)
{
	struct stages_call call = { .weight = weight, .batch = batch };
	struct backend_step result = { 0 };
	struct parallel *parallel = &builtin->parallel;
	double x[2];

	if (!parallel->failed)
		parallel->failed =
			stages_run(builtin->stages, &call, &result, &parallel->error) < 0;
	x[0] = result.score.loss_sum;
	x[1] = (double)result.score.count;
	if (!parallel_sum(parallel, parallel->stages, x, 2))
		return false;
	*score = (struct score){ .loss_sum = x[0], .count = (size_t)x[1] };
	return true;
}

static double builtin_rate(const struct backend *backend, size_t step)
{
	return optim_lr(builtin_is(backend)->own.optim, step);
}

static double builtin_loss(struct backend *backend, size_t step, const float *weight)
{
	struct builtin *builtin = builtin_of(backend);
	const struct batch *batch = loader_step(builtin->own.loader, step);
	struct batch weighted;
	struct score score;

	if (builtin->weights) {
		weighted = class_weights_add(builtin->weights, batch);
		batch = &weighted;
	}
	if (!builtin->stages)
		model_score(backend->model, weight, batch, &score);
	else if (!score_on_stages(builtin, weight, batch, &score))
		return NAN;
	if (score.count == 0)
		return 0;
	if (builtin->weights)
		return (batch->class_weights ? score.weighted : score.loss_sum) /
		       batch->weight_sum * (double)batch->total / (double)batch->count;
	return score.loss_sum / (double)score.count;
}

static int builtin_evaluate(struct backend *backend, const float *weight, struct backend_test *test,
			    struct error *err)
{
	struct builtin *builtin = builtin_of(backend);
	int status = 0;

	if (builtin->own.gpu)
		gpu_model_keep(backend->model, weight);
	if (builtin->stages)
		status = stages_evaluate(builtin->stages, weight, test, err);
	else
		test->score = evaluate(backend->model, weight, builtin->own.loader, test->first,
				       test->count, test->classes);
	if (builtin->duplicates_scores)
		test->score = (struct score){ 0 };
	if (builtin->own.gpu)
		gpu_model_keep(backend->model, backend->weight);
	if (status < 0 || parallel_check(&builtin->parallel, err) < 0 ||
	    file_watch_check_mapped(builtin->inputs, err) < 0)
		return -1;
	return model_check(backend->model, err);
}

static float *builtin_slot(const struct backend *backend, size_t i, const char **name)
{
	return optim_slot(builtin_is(backend)->own.optim, i, name);
}

static void builtin_free(struct backend *backend)
{
	struct builtin *builtin = builtin_of(backend);

	stages_free(builtin->stages);
	parallel_release(&builtin->parallel);
	class_weights_free(builtin->weights);
	gpu_group_release(&builtin->gpus); /* before its GPU */
	rank_state_release(&builtin->own);
	free(builtin);
}

static const struct backend_ops builtin_ops = {
	.join = builtin_join,
	.start = builtin_start,
	.share = builtin_share,
	.load = builtin_load,
	.gradients = builtin_gradients,
	.update = builtin_update,
	.reconcile = builtin_reconcile,
	.rate = builtin_rate,
	.loss = builtin_loss,
	.evaluate = builtin_evaluate,
	.lend = builtin_lend,
	.slot = builtin_slot,
	.free = builtin_free,
};

/* Notes initial weights that were trained with another encoding than the data have now. */
static void note_initial_weights(const struct backend_env *env, struct buf *notes)
{
	const char *path = env->job->model_params.init_from, *difference;
	SCOPED_JSON struct json *schema = NULL;

	if (!path || env->rank != 0 || env->resumes ||
	    predict_schema(&schema, path, IGNORE_ERROR) < 0)
		return;
	difference = stored_difference(schema, env->train->schema);
	if (difference)
		buf_addf(notes,
			 "model.init_from: the weights were trained on data with different %s\n",
			 difference);
}

static void describe_pooled(struct backend_report *report, const struct pooled *pooled)
{
	report->samples = pooled->samples;
	report->test_samples = pooled->test_samples;
	report->majority = pooled->majority;
	report->mean_loss = pooled->mean_loss;
	report->label_variance = pooled->label_variance;
}

static void builtin_describe(struct backend *backend, const struct backend_env *env)
{
	struct backend_report *report = &backend->report;
	struct buf notes = { 0 };

	if (env->job->shard.kind != SHARD_HOSTS) /* the notes may quote rows */
		notes_add(&notes, env->train, env->test, &env->job->data);
	note_initial_weights(env, &notes);
	report->notes = buf_take(&notes);
	report->device = xstrdup("");
	report->samples = env->train->count;
	report->test_samples = env->test->count;
	report->labels = env->train->labels;
	report->accuracy = env->train->classes > 0;
	report->perplexity = evaluate_has_perplexity(backend->model, env->train);
	report->classes = evaluate_classes(env->train);
	report->majority = majority_of(env->train, env->test);
	report->mean_loss = dataset_mean_loss(env->train, env->test);
	report->label_variance = dataset_label_variance(env->train, env->test);
	report->loss_scale = dataset_loss_scale(env->train);
	report->schema = env->train->schema;
	if (env->train->pooled)
		describe_pooled(report, env->train->pooled);
}

/* Makes the rank's state available through struct backend. */
static int expose_state(struct builtin *builtin, const struct backend_env *env, struct error *err)
{
	const struct optimizer *optimizer = PART_AS(&env->job->optimizer, struct optimizer);
	struct backend *backend = &builtin->backend;
	struct rank_state *own = &builtin->own;

	backend->model = own->model;
	backend->weight = own->weight;
	backend->grad = own->grad;
	backend->velocity = optimizer->velocity ? backend_slot(backend, 0) : NULL;
	backend->shard = own->shard;
	backend->pooled = env->train->pooled;
	backend->own_tests = own->test_rows ? &own->test_count : NULL;
	backend->steps = own->steps;
	backend->steps_per_epoch = own->steps_per_epoch;
	return parallel_init(&builtin->parallel, backend, env, err);
}

int builtin_new(struct backend **out, const struct backend_env *env, struct error *err)
{
	struct builtin *builtin = xcalloc(1, sizeof(*builtin));
	struct rank_state *own = &builtin->own;

	builtin->job = env->job;
	builtin->inputs = env->inputs;
	builtin->ranks_here = env->ranks_here;
	builtin->gpus.activity = env->activity;
	builtin->backend.ops = &builtin_ops;
	builtin->backend.in_passes = env->position.count[AXIS_STAGE] > 1;
	if (rank_state_build(own, env, err) < 0 ||
	    class_weights_new(&builtin->weights, env->job, env->train, env->rank == 0, err) < 0 ||
	    expose_state(builtin, env, err) < 0) {
		builtin_free(&builtin->backend);
		return -1;
	}
	if (builtin->backend.in_passes)
		builtin->stages = stages_new(env, own, builtin->backend.layout.whole);
	builtin_describe(&builtin->backend, env);
	*out = &builtin->backend;
	return 0;
}
