/* A built-in model as a rank trains it, with its data and its optimizer. */
#include <math.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/system/file_watch.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/loader.h"
#include "runtime/data/core/notes.h"
#include "runtime/data/table/stored.h"
#include "runtime/gpu/device.h"
#include "runtime/gpu/gpu.h"
#include "runtime/infer/evaluate.h"
#include "runtime/infer/predict.h"
#include "runtime/job/class_weights.h"
#include "runtime/job/job.h"
#include "runtime/job/trainee.h"
#include "runtime/model/gpu_model.h"
#include "runtime/optim/optim.h"
#include "runtime/sync/core/sync.h"
#include "runtime/train/gpu_group.h"
#include "runtime/train/rank_state.h"

struct builtin {
	struct trainee trainee;
	struct rank_state own;
	const struct job *job;
	struct file_watch *inputs;
	const struct batch *batch; /* of the step */
	size_t step;
	struct class_weights *weights; /* NULL: classes count alike */
	struct batch weighted;
	struct gpu_group gpus;
	struct sync *sync;	  /* NULL until the start */
	struct model_peers peers; /* of layers that sum over ranks */
	bool alone;		  /* nothing on the host reads or changes gradients */
	bool resident;		  /* weights and optimizer state stay on the GPU */
};

static struct builtin *builtin_of(struct trainee *trainee)
{
	return (struct builtin *)(void *)trainee;
}

static const struct builtin *builtin_is(const struct trainee *trainee)
{
	return (const struct builtin *)(const void *)trainee;
}

static bool builtin_add_up(void *arg, float *x, size_t count, bool derivatives)
{
	const struct builtin *builtin = arg;

	return sync_sum(builtin->sync, x, count, derivatives);
}

static void note_sums(struct trainee *trainee, const char *note)
{
	char *device = xasprintf("%s; %s", trainee->device, note);

	free(trainee->device);
	trainee->device = device;
}

static int builtin_join(struct trainee *trainee, const struct trainee_peers *peers,
			const struct group **summing, struct error *err)
{
	struct builtin *builtin = builtin_of(trainee);
	struct gpu_group *gpus = &builtin->gpus;

	if (builtin->weights &&
	    class_weights_share(builtin->weights, peers->net, peers->world, err) < 0)
		return -1;
	if (gpu_group_join(gpus, builtin->job, &builtin->own, peers, err) < 0)
		return -1;
	if (gpus->joined)
		*summing = &gpus->rest;
	if (gpus->ring)
		gpu_model_join(trainee->model, gpus->ring, gpus->apart, gpus->leads);
	if (gpus->note && builtin->own.gpu)
		note_sums(trainee, gpus->note);
	builtin->alone =
		peers->world->count == 1 && !job_compresses(builtin->job) && !trainee->tolerates;
	builtin->peers = (struct model_peers){ builtin_add_up, builtin };
	if (peers->world->count > 1 &&
	    sync_adds_up(PART_AS(&builtin->job->sync, struct sync_strategy)))
		model_set_peers(trainee->model, &builtin->peers);
	return 0;
}

/* Weights stay on the GPU if the strategy neither reads nor changes them, and no rank's processor
 * updates them: it rounds otherwise, and ranks would drift apart. */
static int builtin_start(struct trainee *trainee, struct sync *sync, struct error *err)
{
	struct builtin *builtin = builtin_of(trainee);
	const struct sync_strategy *strategy = PART_AS(&builtin->job->sync, struct sync_strategy);

	builtin->sync = sync;
	if (!builtin->own.gpu || strategy->asynchronous || !sync_leaves_weights(sync) ||
	    !builtin->gpus.everywhere)
		return 0;
	if (optim_move(builtin->own.optim, builtin->own.gpu, err) < 0)
		return -1;
	/* A single rank needs its gradient only there, unless a fault or a scheme changes it. */
	gpu_model_keep(trainee->model, trainee->weight, builtin->alone);
	builtin->resident = true;
	return 0;
}

static void builtin_share(struct trainee *trainee, size_t first, size_t count)
{
	loader_share(builtin_of(trainee)->own.loader, first, count);
}

static int builtin_load(struct trainee *trainee, size_t step, double *part, struct error *err)
{
	struct builtin *builtin = builtin_of(trainee);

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
static int builtin_fetch(struct trainee *trainee, struct error *err)
{
	struct builtin *builtin = builtin_of(trainee);

	if (!builtin->resident)
		return 0;
	gpu_model_fetch_weights(trainee->model, trainee->weight);
	optim_fetch(builtin->own.optim);
	return model_check(trainee->model, err);
}

static int builtin_diverged(struct trainee *trainee, const struct batch *part, struct error *err)
{
	const char *where;

	builtin_fetch(trainee, err);
	where = model_nonfinite(trainee->model, trainee->weight, part);
	return error_diverged(err,
			      "the loss is not finite at step %zu, first in '%s'; a smaller "
			      "train.optimizer.lr or train.clip may help",
			      builtin_of(trainee)->step + 1,
			      where ? where : model_loss_name(trainee->model));
}

/* Both passes of a batch, in parts if the recipe wants so: the gradients are final, and go to
 * `ready`, in the last one. */
static int builtin_gradients(struct trainee *trainee, model_ready *ready, void *arg,
			     struct trainee_step *out, struct error *err)
{
	struct model *model = trainee->model;
	struct batch part = { 0 };

	while (model_part(model, builtin_of(trainee)->batch, &part)) {
		struct score own;

		model_forward(model, trainee->weight, &part, &own);
		if (model_check(model, err) < 0)
			return -1;
		if (!isfinite(own.loss_sum) && !trainee->tolerates)
			return builtin_diverged(trainee, &part, err);
		model_backward(model, trainee->weight, &part, trainee->grad, ready, arg);
		score_add(&out->score, &own);
	}
	return model_check(model, err);
}

static int builtin_update(struct trainee *trainee, size_t done, struct trainee_step *out,
			  struct error *err)
{
	struct builtin *builtin = builtin_of(trainee);
	struct model *model = trainee->model;
	struct optim *optim = builtin->own.optim;

	out->lr = optim_lr(optim, done);
	if (!builtin->resident) {
		if (builtin->gpus.ring)
			gpu_model_spread_gradient(model, trainee->grad);
		if (model_check(model, err) < 0)
			return -1;
		out->norm = optim_step(optim, done, trainee->weight, trainee->grad);
		return 0;
	}
	gpu_model_load_gradient(model, trainee->grad);
	out->norm = optim_step(optim, done, gpu_model_weight(model), gpu_model_gradient(model));
	gpu_model_changed(model);
	return 0;
}

static double builtin_rate(const struct trainee *trainee, size_t step)
{
	return optim_lr(builtin_is(trainee)->own.optim, step);
}

static double builtin_loss(struct trainee *trainee, size_t step, const float *weight)
{
	struct builtin *builtin = builtin_of(trainee);
	const struct batch *batch = loader_step(builtin->own.loader, step);
	struct batch weighted;
	struct score score;

	if (builtin->weights) {
		weighted = class_weights_add(builtin->weights, batch);
		batch = &weighted;
	}
	model_score(trainee->model, weight, batch, &score);
	if (score.count == 0)
		return 0;
	if (builtin->weights)
		return score.weighted / weighted.weight_sum * (double)batch->total /
		       (double)score.count;
	return score.loss_sum / (double)score.count;
}

static int builtin_evaluate(struct trainee *trainee, const float *weight, struct trainee_test *test,
			    struct error *err)
{
	test->score = evaluate(trainee->model, weight, builtin_of(trainee)->own.loader, test->first,
			       test->count, test->classes);
	if (file_watch_check_mapped(builtin_of(trainee)->inputs, err) < 0)
		return -1;
	return model_check(trainee->model, err);
}

static float *builtin_slot(const struct trainee *trainee, size_t i, const char **name)
{
	return optim_slot(builtin_is(trainee)->own.optim, i, name);
}

static void builtin_free(struct trainee *trainee)
{
	struct builtin *builtin = builtin_of(trainee);

	class_weights_free(builtin->weights);
	gpu_group_release(&builtin->gpus); /* before its GPU */
	rank_state_release(&builtin->own);
	free(builtin);
}

static const struct trainee_ops builtin_ops = {
	.join = builtin_join,
	.start = builtin_start,
	.share = builtin_share,
	.load = builtin_load,
	.gradients = builtin_gradients,
	.update = builtin_update,
	.rate = builtin_rate,
	.loss = builtin_loss,
	.evaluate = builtin_evaluate,
	.fetch = builtin_fetch,
	.slot = builtin_slot,
	.free = builtin_free,
};

/* Notes initial weights that were trained with another encoding than the data have now. */
static void note_initial_weights(const struct trainee_env *env, struct buf *notes)
{
	const char *path = env->job->model_params.init_from, *difference;
	struct json *schema = NULL;
	struct error ignored;

	if (!path || env->rank != 0 || env->resumes || predict_schema(&schema, path, &ignored) < 0)
		return;
	difference = stored_difference(schema, env->train->schema);
	if (difference)
		buf_addf(notes,
			 "model.init_from: the data differ in their %s from those that the weights "
			 "were trained on\n",
			 difference);
	json_free(schema);
}

static void builtin_describe(struct trainee *trainee, const struct trainee_env *env)
{
	const struct builtin *builtin = builtin_of(trainee);
	struct buf notes = { 0 };

	notes_add(&notes, env->train, env->test, &env->job->data);
	note_initial_weights(env, &notes);
	device_note(PART_AS(&env->job->device, struct device), builtin->own.gpu, env->ranks_here,
		    &notes);
	trainee->notes = buf_take(&notes);
	trainee->device = device_describe(
		builtin->own.gpu, job_precisions[env->job->params.precision], env->ranks_here);
	trainee->samples = env->train->count;
	trainee->test_samples = env->test->count;
	trainee->labels = env->train->labels;
	trainee->accuracy = env->train->classes > 0;
	trainee->classes = evaluate_classes(env->train);
	trainee->majority = majority_of(env->train, env->test);
	trainee->mean_loss = dataset_mean_loss(env->train, env->test);
	trainee->label_variance = dataset_label_variance(env->train, env->test);
	trainee->loss_scale = dataset_loss_scale(env->train);
	trainee->schema = env->train->schema;
}

int builtin_new(struct trainee **out, const struct trainee_env *env, struct error *err)
{
	struct builtin *builtin = xcalloc(1, sizeof(*builtin));
	struct rank_state *own = &builtin->own;
	const struct optimizer *optimizer = PART_AS(&env->job->optimizer, struct optimizer);
	const char *name;

	builtin->job = env->job;
	builtin->inputs = env->inputs;
	builtin->trainee.ops = &builtin_ops;
	if (rank_state_build(own, env, err) < 0 ||
	    class_weights_new(&builtin->weights, env->job, env->train, env->rank == 0, err) < 0) {
		builtin_free(&builtin->trainee);
		return -1;
	}
	builtin->trainee.model = own->model;
	builtin->trainee.weight = own->weight;
	builtin->trainee.grad = own->grad;
	builtin->trainee.velocity = optimizer->velocity ? optim_slot(own->optim, 0, &name) : NULL;
	builtin->trainee.shard = own->shard;
	builtin->trainee.steps = own->steps;
	builtin->trainee.steps_per_epoch = own->steps_per_epoch;
	builtin_describe(&builtin->trainee, env);
	*out = &builtin->trainee;
	return 0;
}
