/*
 * Independent subnet training: Yuan et al., "Distributed learning of fully connected neural
 * networks using independent subnet training", VLDB 2022.
 *
 * Each round divides the hidden units among the ranks at random. A rank collects the weights
 * between its units from their owners, trains this subnet on its own samples, and returns them.
 * Optimizer state travels with the weights. The subnets are disjoint, so nothing is averaged; the
 * output bias counts as the weight of a constant unit, which the ranks train in turn.
 *
 * The loop sees only the shard that the rank owns. Returning the weights does not disturb a round,
 * and the assignment depends only on the seed and the step, so the shards are the whole state.
 */
#include <math.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/config/setting.h"
#include "lib/plan/pattern.h"
#include "lib/system/file_watch.h"
#include "runtime/data/core/loader.h"
#include "runtime/infer/evaluate.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/job/job_memory.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_parallel.h"
#include "runtime/job/method.h"
#include "runtime/methods/ist/subnet.h"
#include "runtime/methods/ist/subnet_blocks.h"
#include "runtime/model/weights.h"
#include "runtime/train/activity.h"
#include "runtime/train/builtin.h"
#include "runtime/train/parallel.h"

/* Samples per evaluation pass. Each pass costs a collective per layer. */
enum { SUBNET_TEST_BATCH = 512 };

struct ist_params {
	size_t period;
};

/* A shallow copy of a job, whose whole model is one subnet. It must not be moved. */
struct subnet_job {
	struct job job;
	struct sync_strategy strategy;
};

struct subnets {
	struct backend backend;
	struct subnet subnet;
	struct subnet_job job;
	struct backend *trainer; /* trains the subnet */
	struct subnet_blocks *blocks;
	float *slots[OPTIM_SLOTS]; /* of the shard */
	float *bias;		   /* a copy of the output bias; NULL: the model has none */
	size_t moving_slots;	   /* the slots that travel with the weights */
	size_t period, step;
	bool collected; /* the trainer has the subnet of the current round */
	bool changed;	/* the subnet is newer than the shards */
	struct parallel parallel;

	/* For evaluations, in which all ranks read the same samples. */
	struct loader_params test_params;
	struct shard *test_shard;
	struct loader *tests;
	struct file_watch *inputs;
};

static void subnet_job_init(struct subnet_job *out, const struct job *job, struct subnet *subnet)
{
	*out = (struct subnet_job){ *job, *job_strategy(job) };
	out->strategy.method = NULL;
	out->job.sync.entry = &out->strategy.entry;
	out->job.model = subnet_preset(subnet);
	out->job.layers = (struct layer_list){ 0 };
}

/* Adds the shard with its optimizer state, and the messages of one array: those that are sent,
 * those that are received, and the next ones, which may arrive early. */
static void add_shard(struct job_memory *memory, const struct job *job, const struct model *shard,
		      size_t members)
{
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);
	double block = (double)model_count(shard) * sizeof(float), slots = 0;
	double messages = 3 * memory->weights * (double)(members - 1) / (double)members;
	double arena = (double)model_arena_bytes(shard);

	for (size_t i = 0; i < OPTIM_SLOTS && optimizer->slot_names[i]; i++)
		slots += block;
	memory->weights += block;
	memory->slots += slots;
	memory->arena += arena;
	memory->sync += messages;
	memory->host += block + slots + arena + messages;
	memory->checkpoint = block + slots;
}

static int subnet_job_memory(struct job_memory *out, const struct job *job,
			     const struct model_env *whole, const struct memory_env *env,
			     struct error *err)
{
	struct model_part part = job_model_part(job, &env->position);
	size_t members = part.members ? part.members : 1;
	struct subnet subnet = { .member = part.member, .members = members };
	struct model_env plan = *whole;
	struct model *outline, *trained = NULL, *shard = NULL;
	struct subnet_job trainer;
	int status;

	plan.plan_only = true;
	job_set_batch(job, job_rank_batch(job, members), &plan);
	if (job_model_new(&outline, job, &plan, err) < 0)
		return -1;
	subnet.whole = outline;
	subnet_job_init(&trainer, job, &subnet);
	status = subnet_check(outline, members, err) < 0
			 ? -1
			 : job_model_new(&trained, &trainer.job, &plan, err);
	plan.max_batch = SUBNET_TEST_BATCH;
	if (status == 0)
		status = subnet_shard_new(&shard, &subnet, &plan, err);
	if (status == 0) {
		*out = job_memory(&trainer.job, trained, &(struct memory_env){ 0 });
		add_shard(out, job, shard, members);
	}
	model_free(shard);
	model_free(trained);
	model_free(outline);
	return status;
}

static int subnet_job_check_model(const struct job *job, const struct model *whole, size_t ranks,
				  struct error *err)
{
	struct error why, other;

	if (job->params.batch < ranks)
		return error_set(err, "train.batch: %zu is smaller than the number of ranks (%zu)",
				 job->params.batch, ranks);
	if (subnet_check(whole, ranks, &why) == 0)
		return 0;
	if (subnet_check(whole, 1, &other) == 0)
		return error_set(err,
				 "sync.strategy: 'ist' divides each hidden layer among the ranks, "
				 "but %s; widen the layer, or use fewer ranks",
				 why.text);
	return error_set(err,
			 "sync.strategy: 'ist' needs a multilayer perceptron, but %s; use a wide "
			 "model.preset=mlp, or set sync.strategy=local_sgd",
			 why.text);
}

static struct subnets *subnets_of(struct backend *backend)
{
	return (struct subnets *)(void *)backend;
}

static const struct subnets *subnets_is(const struct backend *backend)
{
	return (const struct subnets *)(const void *)backend;
}

static int subnets_join(struct backend *backend, const struct backend_peers *peers,
			const struct group **summing, struct error *err)
{
	struct subnets *subnets = subnets_of(backend);
	struct backend_peers trainers = *peers;

	parallel_join(&subnets->parallel, peers);
	trainers.net = peers->all;
	trainers.world = peers->members;
	trainers.members = peers->stages; /* only this rank, as a subnet is not split */
	return subnets->trainer->ops->join(subnets->trainer, &trainers, summing, err);
}

static int move_state(struct subnets *subnets, enum subnet_direction direction, struct error *err)
{
	struct backend *trainer = subnets->trainer;

	for (size_t i = 0; i <= subnets->moving_slots; i++) {
		struct subnet_arrays arrays = { subnets->backend.weight, trainer->weight };

		if (i > 0) {
			arrays.shard = subnets->slots[i - 1];
			arrays.subnet = backend_slot(trainer, i - 1);
		}
		if (subnet_blocks_move(subnets->blocks, subnets->parallel.net,
				       subnets->parallel.members, direction, arrays, err) < 0)
			return -1;
	}
	return 0;
}

static int subnets_fetch(struct backend *backend, struct error *err)
{
	struct subnets *subnets = subnets_of(backend);

	if (!subnets->changed)
		return 0;
	subnets->changed = false;
	return move_state(subnets, SUBNET_TO_OWNERS, err);
}

static int subnets_load(struct backend *backend, size_t step, double *part, struct error *err)
{
	struct subnets *subnets = subnets_of(backend);

	subnets->step = step;
	return subnets->trainer->ops->load(subnets->trainer, step, part, err);
}

/* Runs both passes. The output bias is scaled up in the subnet that has it, and 0 in the others. */
static int run_subnet(struct subnets *subnets, struct backend_step *out, struct error *err)
{
	struct backend *trainer = subnets->trainer;
	size_t count;
	const struct tensor *tensors = model_tensors(trainer->model, &count);
	size_t length = subnets->bias ? tensors[count - 1].count : 0;
	size_t first = model_count(trainer->model) - length;
	float gain = subnet_blocks_has_bias(subnets->blocks) ? (float)subnets->subnet.members : 0;
	int status;

	for (size_t i = 0; i < length; i++) {
		subnets->bias[i] = trainer->weight[first + i];
		trainer->weight[first + i] *= gain;
	}
	status = trainer->ops->gradients(trainer, backend_ignore_ready, NULL, out, err);
	for (size_t i = 0; i < length; i++) {
		trainer->weight[first + i] = subnets->bias[i];
		trainer->grad[first + i] *= gain;
	}
	return status;
}

static int subnets_gradients(struct backend *backend, model_ready *ready, void *arg,
			     struct backend_step *out, struct error *err)
{
	struct subnets *subnets = subnets_of(backend);

	if (!subnets->collected) {
		struct activity_pause pause = activity_pause(subnets->parallel.activity);

		subnet_blocks_draw(subnets->blocks, subnets->step / subnets->period);
		if (move_state(subnets, SUBNET_TO_TRAINERS, err) < 0)
			return -1;
		out->waited_s += activity_resume(&pause);
		subnets->collected = true;
	}
	if (run_subnet(subnets, out, err) < 0)
		return -1;
	ready(arg, 0, model_count(backend->model));
	return 0;
}

static int subnets_update(struct backend *backend, size_t done, struct backend_step *out,
			  struct error *err)
{
	struct subnets *subnets = subnets_of(backend);
	struct activity_pause pause;

	if (subnets->trainer->ops->update(subnets->trainer, done, out, err) < 0)
		return -1;
	subnets->changed = true;
	if ((subnets->step + 1) % subnets->period != 0)
		return 0;
	subnets->collected = false;
	pause = activity_pause(subnets->parallel.activity);
	if (subnets_fetch(backend, err) < 0)
		return -1;
	out->waited_s += activity_resume(&pause);
	return 0;
}

static double subnets_rate(const struct backend *backend, size_t step)
{
	const struct backend *trainer = subnets_is(backend)->trainer;

	return trainer->ops->rate(trainer, step);
}

static void subnets_convert(void *arg, enum placement_kind to, float *x, size_t count)
{
	struct parallel *parallel = arg;

	parallel_convert(parallel, parallel->members, PLACEMENT_PARTIAL, to, x, count);
}

/* Collective. All ranks compute the same scores, and the first reports them. */
static int subnets_evaluate(struct backend *backend, const float *weight, struct backend_test *test,
			    struct error *err)
{
	struct subnets *subnets = subnets_of(backend);
	bool reports = subnets->subnet.member == 0;
	struct score score = evaluate(backend->model, weight, subnets->tests, test->first,
				      test->count, reports ? test->classes : NULL);

	test->score = reports ? score : (struct score){ 0 };
	if (parallel_check(&subnets->parallel, err) < 0)
		return -1;
	return file_watch_check_mapped(subnets->inputs, err);
}

static float *subnets_slot(const struct backend *backend, size_t i, const char **name)
{
	const struct subnets *subnets = subnets_is(backend);

	return subnets->trainer->ops->slot(subnets->trainer, i, name) ? subnets->slots[i] : NULL;
}

static void subnets_free(struct backend *backend)
{
	struct subnets *subnets = subnets_of(backend);

	loader_free(subnets->tests);
	shard_free(subnets->test_shard);
	subnet_blocks_free(subnets->blocks);
	backend_free(subnets->trainer);
	model_free(backend->model);
	free(backend->weight);
	for (size_t i = 0; i < OPTIM_SLOTS; i++)
		free(subnets->slots[i]);
	free(subnets->bias);
	free(subnets);
}

static const struct backend_ops subnets_ops = {
	.join = subnets_join,
	.load = subnets_load,
	.gradients = subnets_gradients,
	.update = subnets_update,
	.rate = subnets_rate,
	.evaluate = subnets_evaluate,
	.fetch = subnets_fetch,
	.slot = subnets_slot,
	.free = subnets_free,
};

/* SGD has a slot even without momentum. */
static bool is_stateless(const struct part *part)
{
	const struct optimizer *optimizer = PART_AS(part, struct optimizer);

	return optimizer->velocity && optimizer->momentum(part->params, false).keep == 0;
}

/* Builds the trainer, and copies its description of the data and of the run. */
static int build_trainer(struct subnets *subnets, const struct backend_env *env, struct error *err)
{
	struct backend_env own = *env;
	struct backend *backend = &subnets->backend, *trainer;
	struct backend_layout layout = backend->layout;

	subnet_job_init(&subnets->job, env->job, &subnets->subnet);
	own.job = &subnets->job.job;
	own.rank = (unsigned)subnets->subnet.member;
	own.world = (unsigned)subnets->subnet.members;
	own.position = (struct position){ 0 };
	own.resumes = true; /* its weights come from the shards */
	if (builtin_new(&trainer, &own, err) < 0)
		return -1;
	subnets->trainer = trainer;
	subnets->moving_slots = is_stateless(&env->job->optimizer) ? 0 : backend_slots(trainer);
	*backend = *trainer;
	backend->ops = &subnets_ops;
	backend->layout = layout;
	backend->model = NULL;
	backend->weight = backend->grad = backend->velocity = NULL;
	backend->shard = NULL;
	trainer->report.device = trainer->report.notes = NULL;
	return 0;
}

static int build_shard(struct subnets *subnets, const struct backend_env *env, struct error *err)
{
	const struct job *job = env->job;
	struct backend *backend = &subnets->backend;
	struct model_env model = job_model_env(job, env->train);
	struct loader_env loader = { .params = &subnets->test_params,
				     .train = env->train,
				     .test = env->test };
	const struct tensor *tensors;
	size_t count, bytes;

	model.max_batch = numbers_min(SUBNET_TEST_BATCH, env->train->count);
	subnets->test_params.prefetch = PREFETCH_NO;
	loader.shard = subnets->test_shard = shard_new(&(struct shard_params){ .kind = SHARD_IID },
						       env->train, model.max_batch, 0, 1, 0);
	if (loader_new(&subnets->tests, &loader, err) < 0 ||
	    subnet_shard_new(&backend->model, &subnets->subnet, &model, err) < 0)
		return -1;
	tensors = model_tensors(backend->model, &count);
	if (tensors[count - 1].shape.rank == 1)
		subnets->bias = xcalloc(tensors[count - 1].count, sizeof(*subnets->bias));
	bytes = model_count(backend->model) * sizeof(float);
	backend->weight = xaligned(bytes);
	for (size_t i = 0; i < backend_slots(subnets->trainer); i++)
		subnets->slots[i] = xaligned(bytes);
	return 0;
}

static int init_shard(struct backend *backend, const struct backend_env *env, struct error *err)
{
	const char *path = env->job->model_params.init_from;

	if (env->resumes)
		return 0;
	if (!path) {
		model_init(backend->model, backend->weight);
		return 0;
	}
	if (weights_read_file(backend->weight, backend->model, path, err) < 0)
		return -1;
	return file_watch_verify(env->inputs, path, err);
}

static int subnets_new(struct backend **out, const struct backend_env *env, struct error *err)
{
	const struct job *job = env->job;
	struct model_part part = job_model_part(job, &env->position);
	size_t members = part.members;
	struct subnets *subnets = xcalloc(1, sizeof(*subnets));
	struct backend *backend = &subnets->backend;
	int status;

	backend->ops = &subnets_ops;
	backend->layout.member = part.member;
	status = job_model_outline(&backend->layout.whole, job, env->train, err);
	subnets->subnet = (struct subnet){ .whole = backend->layout.whole,
					   .member = members ? part.member : env->rank,
					   .members = members ? members : env->world,
					   .convert = subnets_convert,
					   .arg = &subnets->parallel };
	subnets->period = ((const struct ist_params *)job->sync.params)->period;
	subnets->inputs = env->inputs;
	subnets->parallel.activity = env->activity;
	if (status < 0 ||
	    subnet_job_check_model(job, subnets->subnet.whole, subnets->subnet.members, err) < 0 ||
	    build_trainer(subnets, env, err) < 0 || build_shard(subnets, env, err) < 0 ||
	    init_shard(backend, env, err) < 0) {
		backend_free(backend);
		return -1;
	}
	subnets->blocks = subnet_blocks_new(&subnets->subnet, job->params.seed);
	subnets->collected = members == 0; /* calibration times the steps of one endless round */
	if (members == 0)
		subnets->period = SIZE_MAX;
	*out = backend;
	return 0;
}

static const struct opt options[] = {
	{ "period", OPT_COUNT, offsetof(struct ist_params, period), "20",
	  "steps between reassignments of the hidden units; also called local_steps", .min = 1,
	  .max = 1e9 },
	{ 0 }
};

static void ist_expand(struct settings *given)
{
	if (!settings_find(given, "sync.local_steps"))
		return;
	settings_remove(given, "sync.period");
	setting_rename(given, settings_find(given, "sync.local_steps"), "sync.period");
}

/*
 * Subnets scale their activations by the number of ranks n, which lowers the largest stable rate.
 * On Fashion-MNIST with 2 to 8 ranks, n lr / sqrt(1 - momentum) predicts the result of sgd: 0.6
 * trains well, and 1.3 loses accuracy or overflows.
 */
static void ist_advise(const struct job *job, const struct settings *resolved, size_t ranks,
		       struct buf *out)
{
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);
	double lr, momentum, limit;

	(void)resolved;
	if (ranks < 2 || !optimizer || !optimizer->velocity)
		return;
	lr = *(const double *)job->optimizer.params;
	momentum = optimizer->momentum(job->optimizer.params, false).keep;
	limit = sqrt(1 - momentum) / (double)ranks;
	if (lr > limit)
		buf_addf(out,
			 "on %zu ranks, training can diverge with learning rate %g and momentum "
			 "%g; set train.optimizer.lr=%.1g",
			 ranks, lr, momentum, 0.6 * limit);
}

static const struct method method = {
	.splits_model = true,
	.rules = { .expand = ist_expand,
		   .check_model = subnet_job_check_model,
		   .advise = ist_advise },
	.create = subnets_new,
	.memory = subnet_job_memory,
};

static void ist_pattern(const void *params, const struct sync_env *env, struct pattern *out)
{
	const struct ist_params *given = params;

	pattern_add_group(out, given->period, env->world->ranks, env->world->count);
}

/* All ranks together hold one replica, so the strategy has no hooks; the backend communicates. */
const struct sync_strategy sync_ist = {
	.entry = { .name = "ist",
		   .summary = "independent subnet training: each rank trains a part of an MLP",
		   .options = options,
		   .params_size = sizeof(struct ist_params) },
	.payload = SYNC_PAYLOAD_RAW_GRADIENTS,
	.excludes = FEATURE(PRETRAINED) | FEATURE(ON_HOSTS) | FEATURE(GPU) |
		    FEATURE(MEASURED_SHARES) | FEATURES_PARALLEL | FEATURE(RANK_ORDER) |
		    FEATURE(PRIVATE) | FEATURE(PLANNED_ORDER) | FEATURE(ALLREDUCE) |
		    FEATURE(AUTO_SCHEME) | FEATURE(AUTO) | FEATURE(CORRUPTION) | FEATURE(ORPHANS),
	.alternative = "set sync.strategy=local_sgd",
	.replicated = true,
	.method = &method,
	.planning = { .pattern = ist_pattern },
};
