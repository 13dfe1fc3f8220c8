/* Compares the accuracy of every sync strategy with that of bsp on Fashion-MNIST. */
#include "tests/support/unit.h"

#include "lib/config/recipe.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/core/loader.h"
#include "runtime/exchange/exchange.h"
#include "runtime/infer/evaluate.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/job/job_head.h"
#include "runtime/job/job_read.h"
#include "runtime/model/model.h"
#include "runtime/optim/optim.h"
#include "runtime/sync/core/sync.h"
#include "runtime/sync/registry.h"
#include "runtime/train/rank_state.h"
#include "tests/support/cluster.h"
#include "tests/support/turns.h"

/* Sanitizers watch a few steps of every strategy; how well they learn is seen without. */
enum { WORLD = 4, JUDGED = SPACING == 1, TESTED = JUDGED ? 10000 : 100 };

#define PICTURES "/usr/share/datasets/fashion-mnist/"

static const char recipe[] = "seed: 7\n"
			     "data:\n"
			     "  format: idx\n"
			     "  train: {images: " PICTURES "train-images-idx3-ubyte.gz,\n"
			     "          labels: " PICTURES "train-labels-idx1-ubyte.gz}\n"
			     "  test: {images: " PICTURES "t10k-images-idx3-ubyte.gz,\n"
			     "         labels: " PICTURES "t10k-labels-idx1-ubyte.gz}\n"
			     "  scale: 0.0111\n"
			     "  shift: -0.81\n"
			     "  prefetch: no\n"
			     "model: {preset: mlp, hidden: [32]}\n"
			     "train: {steps: 240, batch: 128, threads: 1, schedule: cosine,\n"
			     "        optimizer: {name: sgd, lr: 0.02, momentum: 0.9}}\n"
			     "transport: inproc\n";

static struct dataset train, test; /* loaded by the first test */

/* State that all ranks share. */
struct contest {
	struct job job;
	double accuracy, bsp; /* in percent: of the last run, and of bsp */
};

/* Each rank has pictures of few classes; the learning rate is that of the recipe that we ship. */
static const char *const sorted[] = {
	"data.shard", "by_label", "train.optimizer.lr", "0.05", "train.schedule.warmup", "40", NULL
};

static const char *const sorted_without_momentum[] = {
	"data.shard", "by_label", "train.optimizer.lr", "0.05", "train.optimizer.momentum",
	"0",	      NULL
};

static void read_recipe(struct job *job, const char *const *more)
{
	static const struct location here = { .file = "test" };
	struct settings given = { 0 }, resolved = { 0 };
	struct problems problems = { 0 };
	struct error err;

	cluster_must(recipe_parse(&given, recipe, sizeof(recipe) - 1, "recipe", &problems, &err),
		     &err);
	if (!JUDGED) {
		settings_set(&given, "train.steps", "12", here);
		settings_set(&given, "train.batch", "32", here);
		settings_set(&given, "model.hidden", "[8]", here);
	}
	for (; more && *more; more += 2)
		settings_set(&given, more[0], more[1], here);
	job_read(job, &given, &resolved, &problems);
	assert_string_equal(buf_text(&problems.text), "");
	settings_release(&given);
	settings_release(&resolved);
	problems_release(&problems);
}

/* One rank at work. */
struct worker {
	struct contest *contest;
	int rank;
	struct rank_state own;
	struct sync *sync;
};

static void ready(void *arg, size_t offset, size_t count)
{
	sync_ready(arg, offset, count);
}

static void train_step(struct worker *worker, size_t step, size_t done)
{
	struct rank_state *own = &worker->own;
	const struct batch *batch = loader_step(own->loader, step);
	struct score score;
	struct error err;

	sync_step(worker->sync, step, own->weight, own->grad);
	model_forward(own->model, own->weight, batch, &score);
	model_backward(own->model, own->weight, batch, own->grad, ready, worker->sync);
	cluster_must(sync_gradients(worker->sync, &err), &err);
	optim_step(own->optim, done, own->weight, own->grad);
	cluster_must(sync_weights(worker->sync, step, own->weight, &err), &err);
}

static bool await_step(struct worker *worker)
{
	struct error err;
	int status = sync_await_step(worker->sync, worker->own.weight, &err);

	cluster_must(status < 0 ? -1 : 0, &err);
	return status > 0;
}

/* The ranks take turns, as if they ran at exactly the same speed. */
static void train_async(struct worker *worker, struct net *net, const struct group *world)
{
	size_t last = worker->own.steps - 1;
	bool running = await_step(worker);
	struct sync_cut cut;
	struct error err;

	turns_join(worker->sync, net, world);
	for (; running; running = await_step(worker)) {
		size_t done = sync_progress(worker->sync);

		train_step(worker, sync_steps(worker->sync), done < last ? done : last);
		turns_pass();
	}
	turns_end();
	cluster_must(sync_cut(worker->sync, worker->own.weight, &cut, &err), &err);
}

static double loss_of(void *arg, size_t step, const float *weight)
{
	struct worker *worker = arg;
	struct score score;

	model_forward(worker->own.model, weight, loader_step(worker->own.loader, step), &score);
	return score.loss_sum / (double)score.count;
}

static double rate_of(void *arg, size_t step)
{
	return optim_lr(((struct worker *)arg)->own.optim, step);
}

static void open_sync(struct worker *worker, struct sync_env *env, struct exchange_env *exchange,
		      float **slots)
{
	const struct job *job = &worker->contest->job;
	struct rank_state *own = &worker->own;
	const char *name;
	float *counts = job_count_labels(&train, own->shard, 10);
	struct error err;

	cluster_must(job_head(job, own->model, &env->head, &err), &err);
	env->head.label_counts = counts;
	env->count = exchange->count = model_count(own->model);
	for (env->slot_count = 0;
	     (slots[env->slot_count] = optim_slot(own->optim, env->slot_count, &name));)
		env->slot_count++;
	env->slots = slots;
	env->samples = shard_sizes(own->shard);
	env->velocity = env->samples ? slots[0] : NULL;
	env->rate = rate_of;
	env->seed = job->params.seed;
	env->budget.steps = own->steps;
	env->loss = loss_of;
	env->loss_arg = worker;
	exchange->net = env->net;
	exchange->differences = sync_sends_deltas(PART_AS(&job->sync, struct sync_strategy));
	exchange->coder.compressor = &job->compressor;
	env->exchange = exchange_new(exchange);
	cluster_must(sync_new(&worker->sync, &job->sync, &job->sync_params, env, &err), &err);
	free(counts);
}

static void work(int rank, struct net *net, void *arg)
{
	struct contest *contest = arg;
	struct worker worker = { .contest = contest, .rank = rank };
	struct backend_env rank_state = { .job = &contest->job,
					  .train = &train,
					  .test = &test,
					  .rank = (unsigned)rank,
					  .world = WORLD,
					  .ranks_here = WORLD };
	int ranks[CLUSTER_MAX];
	struct group world = group_world(ranks, WORLD, rank);
	struct sync_env env = { .net = net, .world = &world };
	struct exchange_env exchange = { 0 };
	float *slots[OPTIM_SLOTS + 1];
	const float *mean;
	struct error err;

	cluster_must(rank_state_build(&worker.own, &rank_state, &err), &err);
	open_sync(&worker, &env, &exchange, slots);
	cluster_must(coll_barrier(net, &world, &err), &err);
	if (PART_AS(&contest->job.sync, struct sync_strategy)->async)
		train_async(&worker, net, &world);
	else
		for (size_t step = 0; step < worker.own.steps; step++)
			train_step(&worker, step, step);
	cluster_must(sync_mean(worker.sync, worker.own.weight, &mean, &err), &err);
	if (rank == 0) {
		struct score score =
			evaluate(worker.own.model, mean, worker.own.loader, 0, TESTED, NULL);

		contest->accuracy = 100 * (double)score.correct / (double)score.count;
	}
	cluster_must(coll_barrier(net, &world, &err), &err);
	sync_free(worker.sync);
	exchange_free(env.exchange);
	rank_state_release(&worker.own);
}

static double accuracy_of(struct contest *contest, const struct sync_strategy *strategy)
{
	struct part *part = &contest->job.sync;

	part_release(part);
	*part = part_default(&sync_strategies, strategy->entry.name);
	part->entry = &(strategy->async ? turns_wrap(strategy, WORLD) : strategy)->entry;
	cluster_run("inproc", WORLD, work, contest);
	return contest->accuracy;
}

static const struct sync_strategy *strategy_named(const char *name)
{
	return (const struct sync_strategy *)registry_find(&sync_strategies, name);
}

/* True if a warning says before the run that a strategy is nothing for ranks like these. */
static bool is_advised_against(const struct entry *entry, const struct job *job)
{
	struct part part = part_default(&sync_strategies, entry->name);
	const struct sync_strategy *strategy = PART_AS(&part, struct sync_strategy);
	struct sync_conditions conditions = { .ranks = WORLD,
					      .uneven_labels = job->shard.kind != SHARD_IID,
					      .momentum = true };
	struct buf advice = { 0 };
	bool against;

	if (strategy->planning.advise)
		strategy->planning.advise(part.params, &conditions, &advice);
	against = advice.length > 0;
	buf_release(&advice);
	part_release(&part);
	return against;
}

/* Returns the accuracy that a strategy may lose against bsp, in percentage points. */
static double margin_of(const char *strategy)
{
	static const struct {
		const char *strategy;
		double points;
	} margins[] = { { "agp", 2 },	  { "asp", 2 },	      { "fedavg", 2 },	 { "fedchain", 2 },
			{ "fedprox", 2 }, { "local_sgd", 2 }, { "scaffold", 2 }, { "ssp", 2 },
			{ "fedgen", 2 },  { "diloco", 4 },    { "kardam", 4 } };

	for (size_t i = 0; i < ARRAY_SIZE(margins); i++)
		if (strcmp(margins[i].strategy, strategy) == 0)
			return margins[i].points;
	return 1;
}

static void contest_open(struct contest *contest, const char *const *settings)
{
	struct error err;

	if (!file_exists(PICTURES "train-images-idx3-ubyte.gz")) {
		print_message("no such data: dataset-fashion-mnist\n");
		skip();
	}
	read_recipe(&contest->job, settings);
	if (train.count == 0)
		cluster_must(dataset_load(&contest->job.data, 7, &train, &test, &err), &err);
	contest->bsp = accuracy_of(contest, strategy_named("bsp"));
	assert_true(contest->bsp > 80 || !JUDGED);
}

/* Returns true if the strategy loses more than its margin plus `extra` points against bsp. */
static bool falls_behind(struct contest *contest, const struct sync_strategy *strategy,
			 double extra)
{
	double least = contest->bsp - margin_of(strategy->entry.name) - extra;
	double accuracy = accuracy_of(contest, strategy);

	if (!JUDGED)
		return false;
	print_message("%s: %.2f %%, required %.2f %%\n", strategy->entry.name, accuracy, least);
	return !(accuracy >= least);
}

static int count_behind(struct contest *contest, double extra)
{
	int behind = 0;

	for (const struct entry *const *entry = sync_strategies.entries; *entry; entry++) {
		const struct sync_strategy *strategy = strategy_named((*entry)->name);

		if (strategy != strategy_named("bsp") && !strategy->chosen_by_plan &&
		    !strategy->method && !strategy->compute &&
		    !is_advised_against(*entry, &contest->job))
			behind += falls_behind(contest, strategy, extra);
	}
	return behind;
}

static void every_strategy_is_within_its_margin_of_bsp(void **state)
{
	struct contest contest = { 0 };

	(void)state;
	contest_open(&contest, NULL);
	assert_int_equal(count_behind(&contest, 0), 0);
	job_release(&contest.job);
}

static void every_strategy_is_near_bsp_on_shards_sorted_by_label(void **state)
{
	const double extra = 6;
	struct sync_strategy silent = *strategy_named("agp");
	struct contest contest = { 0 };

	(void)state;
	contest_open(&contest, sorted);
	assert_int_equal(count_behind(&contest, extra), 0);
	/* agp warns against momentum on such shards, and has to learn without it. */
	job_release(&contest.job);
	read_recipe(&contest.job, sorted_without_momentum);
	assert_false(falls_behind(&contest, strategy_named("agp"), extra));
	/* The bound is tight enough to fail a strategy that never sends its weights. */
	silent.weights = NULL;
	assert_true(falls_behind(&contest, &silent, extra) || !JUDGED);
	job_release(&contest.job);
}

static int release_data(void **state)
{
	(void)state;
	dataset_release(&train);
	dataset_release(&test);
	return 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_strategy_is_within_its_margin_of_bsp),
		cmocka_unit_test(every_strategy_is_near_bsp_on_shards_sorted_by_label),
	};

	return cmocka_run_group_tests(tests, NULL, release_data);
}
