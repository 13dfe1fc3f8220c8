/*
 * Runs a strategy for a rank. The training thread divides the gradients of backward into buckets,
 * which depend only on the order and sizes of its calls, and groups them into batches, which depend
 * on the network. One communication thread passes the batches to the strategy in that order, after
 * the weights that the step began with.
 */
#include "runtime/sync/core/sync.h"

#include <assert.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/plan/plan.h"
#include "lib/system/background.h"
#include "lib/system/clock.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/exchange.h"
#include "runtime/exchange/offload.h"
#include "runtime/exchange/overflow.h"
#include "runtime/sync/core/batch.h"
#include "runtime/sync/core/pace.h"
#include "runtime/sync/core/sync_internal.h"
#include "runtime/sync/core/velocity.h"
#include "runtime/transport/transport.h"

/* Group id of all ranks on the training thread, so that its messages do not mix with those of the
 * communication thread. */
enum { TRAINING = 15 };

static int exchange_batch(struct sync *sync, struct error *err)
{
	const size_t *first = sync->firsts + sync->exchanged;
	struct buckets batch = { sync->grad, sync->bounds + *first, first[1] - *first };
	int status = overflow_unscale(sync->env.exchange, sync->loss_scale, &batch, err);

	if (status == 0)
		status = sync->strategy->gradients(sync->state, sync->step, &batch, err);
	return overflow_rescale(sync->env.exchange, sync->loss_scale, &batch, status, err);
}

/* Runs a job of the communication thread. Failures go to sync_fail. */
static int communicate(void *arg, size_t number, struct error *err)
{
	struct sync *sync = arg;

	(void)number;
	if (!sync->stop && sync_check(sync, err) == 0) {
		double begin = clock_now();
		int status = sync->weight ? sync->strategy->average(sync->state, sync->step,
								    sync->weight, err)
					  : exchange_batch(sync, err);

		sync_overlapped(sync, clock_now() - begin);
		if (status < 0)
			sync_fail(sync, err);
	}
	if (sync->weight)
		sync->weight = NULL;
	else
		sync->exchanged++;
	return 0;
}

/* Passes the buckets since the last batch to the communication thread. */
static void end_batch(struct sync *sync)
{
	sync->firsts[++sync->batches] = sync->cut;
	sync->jobs = background_add(sync->background);
}

void sync_overlapped(struct sync *sync, double seconds)
{
	pthread_mutex_lock(&sync->lock);
	sync->times.comm_s += seconds;
	pthread_mutex_unlock(&sync->lock);
}

static void allocate_state(struct sync *sync, const void *params, const struct sync_env *env)
{
	struct sync_sizes sizes = { .count = env->count,
				    .ranks = (size_t)env->world->count,
				    .slots = env->slot_count,
				    .lossy = env->exchange && exchange_is_lossy(env->exchange),
				    .velocity = env->velocity,
				    .uneven = env->samples || env->share };

	sync->state = xcalloc(1, sync->strategy->state_size);
	sync->arrays = sync_arrays_new(sync->state, sync->strategy->arrays, params, &sizes);
}

void *sync_own(const struct sync_env *env, void *block)
{
	return sync_arrays_own(&env->sync->arrays, block);
}

/* `sync` is zeroed. sync_end undoes this, also after a failure. */
static int sync_start(struct sync *sync, const struct part *strategy,
		      const struct sync_params *params, const struct sync_env *env,
		      struct error *err)
{
	struct sync_env own = *env;

	own.sync = sync;
	if (!own.summing)
		own.summing = env->world;
	sync->specialised = *PART_AS(strategy, struct sync_strategy);
	if (sync->specialised.specialise) /* the part does not come from a job */
		sync->specialised.specialise(strategy->params, &sync->specialised);
	if (sync->specialised.follow_plan && env->plan)
		sync->specialised.follow_plan(strategy->params, env->plan, &sync->specialised);
	sync->strategy = &sync->specialised;
	allocate_state(sync, strategy->params, env);
	sync->net = env->net;
	sync->world = env->world;
	sync->count = env->count;
	if (!sync->strategy->replicated && env->world->count > 1)
		sync->mean = sync_discard(xaligned(env->count * sizeof(float)), env->count);
	sync->bucket = params->bucket_bytes / sizeof(float);
	sync->bounds = xcalloc(env->count / sync->bucket + 2, sizeof(*sync->bounds));
	sync->firsts = xcalloc(env->count / sync->bucket + 2, sizeof(*sync->firsts));
	pthread_mutex_init(&sync->lock, NULL);
	pthread_mutex_init(&sync->state_lock, NULL);
	clock_cond_init(&sync->woken);
	sync->clock[0] = (float)env->budget.first;
	if (sync->strategy->async)
		sync->pace = pace_new(env->net, env->world, &env->budget, sync->strategy->lockstep);
	if (sync->strategy->init &&
	    sync->strategy->init(sync->state, strategy->params, &own, err) < 0)
		return -1;
	if (sync->strategy->follows)
		sync->velocity = velocity_new(&own, !sync->pace);
	sync_weigh_steps(sync, &own);
	if (sync->strategy->gradients || sync->strategy->average) {
		sync->background = background_new(communicate, sync, err);
		if (!sync->background)
			return -1;
	}
	if (sync->strategy->serve || sync->pace)
		net_serve(sync->net, sync_deliver, sync);
	return 0;
}

static void sync_end(struct sync *sync)
{
	sync->stop = true;
	background_free(sync->background);
	if (sync->strategy->serve || sync->pace)
		net_serve(sync->net, NULL, NULL);
	if (sync->strategy->fini)
		sync->strategy->fini(sync->state);
	sync_arrays_release(&sync->arrays);
	pace_free(sync->pace);
	pthread_cond_destroy(&sync->woken);
	pthread_mutex_destroy(&sync->state_lock);
	pthread_mutex_destroy(&sync->lock);
	free(sync->mean);
	free(sync->before);
	free(sync->bounds);
	free(sync->firsts);
	free(sync->state);
}

int sync_new(struct sync **out, const struct part *strategy, const struct sync_params *params,
	     const struct sync_env *env, struct error *err)
{
	struct sync *sync = xcalloc(1, sizeof(*sync));

	if (sync_start(sync, strategy, params, env, err) < 0) {
		sync_free(sync);
		return -1;
	}
	*out = sync;
	return 0;
}

int sync_replace(struct sync *sync, const struct part *strategy, const struct sync_params *params,
		 const struct sync_env *env, struct error *err)
{
	sync_end(sync);
	*sync = (struct sync){ 0 };
	return sync_start(sync, strategy, params, env, err);
}

void sync_expect_replace(struct sync *sync, size_t completed)
{
	sync->replace_at = completed;
}

int sync_retire(struct sync *sync, struct error *err)
{
	if (sync_drain(sync, err) < 0)
		return -1;
	if (sync->strategy->borrows) /* others may still serve messages, or publish an array */
		sync_arrays_release(&sync->arrays);
	return 0;
}

bool sync_is_replicated(const struct sync *sync)
{
	return sync->strategy->replicated;
}

bool sync_pools(const struct sync *sync)
{
	return sync->strategy->pools;
}

bool sync_uses_gradients(const struct sync *sync)
{
	return sync->strategy->gradients;
}

/* Local steps within a period need not wait for the communication thread. */
static bool calls_average(const struct sync *sync, size_t step)
{
	const struct sync_strategy *strategy = sync->strategy;
	bool follows = step > 0 && step == sync->step + 1 && sync->grad;

	return strategy->average &&
	       !(follows && strategy->skips && strategy->skips(sync->state, step - 1));
}

void sync_step(struct sync *sync, size_t step, const float *weight, float *grad)
{
	assert(!sync->weight && sync->exchanged == sync->batches);
	sync->weight = calls_average(sync, step) ? weight : NULL;
	sync->grad = grad;
	sync->step = step;
	sync->loss_scale = 0;
	sync->bounds[0] = sync->count;
	sync->cut = sync->batches = sync->exchanged = 0;
	sync->times =
		(struct sync_times){ .exposed_s = sync->waited_s, .waited_s = sync->waited_s };
	if (sync->weight)
		sync->jobs = background_add(sync->background);
	if (sync->before)
		memcpy(sync->before, weight, sync->count * sizeof(*weight));
	velocity_begin(sync->velocity, sync->pace ? sync_progress(sync) : step, weight);
	sync->final = sync->count;
	sync->batch = batch_floats(&sync->env, sync->bucket);
	sync->waited_s = 0;
}

bool sync_computes(const struct sync *sync)
{
	return sync->strategy->compute;
}

int sync_compute(struct sync *sync, size_t step, float *grad, struct score *score,
		 struct error *err)
{
	sync_clear_times(sync);
	return sync->strategy->compute(sync->state, step, grad, score, err);
}

int sync_iterate(struct sync *sync, sync_iteration *iterate, const double *busy_s, size_t step,
		 float *weight, struct error *err)
{
	double begin = clock_now() - *busy_s;
	int status = iterate(sync->state, step, weight, err);
	double comm_s = clock_now() - *busy_s - begin;

	sync->times =
		(struct sync_times){ .comm_s = comm_s, .exposed_s = comm_s, .sums_s = comm_s };
	return status;
}

const void *sync_method_data(const struct sync *sync)
{
	return sync->strategy->method_data;
}

/* The communication thread reads the scale only after sync_ready has passed it a batch. */
void sync_loss_scale(struct sync *sync, double scale)
{
	if (scale == 0 || sync->final < sync->count ||
	    (sync->strategy->only_sums && exchange_is_plain(sync->env.exchange)))
		return;
	sync->loss_scale = scale;
	if (sync_sends_deltas(sync->strategy)) /* its own state must see all of a step or nothing */
		sync->batch = sync->count;
}

/* Ends a bucket at `offset`, and its batch if that is large enough. */
static void end_bucket(struct sync *sync, size_t offset)
{
	sync->bounds[++sync->cut] = offset;
	if (offset == 0 || sync->bounds[sync->firsts[sync->batches]] - offset >= sync->batch)
		end_batch(sync);
}

void sync_ready(struct sync *sync, size_t offset, size_t count)
{
	assert(count <= sync->final && offset == sync->final - count);
	sync->final = offset;
	if (sync->scale != 1)
		cpu_scale(sync->grad + offset, sync->scale, count);
	if (!sync->strategy->gradients)
		return;
	if (offset < sync->bounds[sync->cut] &&
	    (offset == 0 || sync->bounds[sync->cut] - offset >= sync->bucket))
		end_bucket(sync, offset);
}

void sync_seek(struct sync *sync, size_t offset)
{
	if (sync->final < sync->bounds[sync->cut])
		sync->bounds[++sync->cut] = sync->final;
	if (sync->strategy->gradients && sync->firsts[sync->batches] < sync->cut)
		end_batch(sync);
	if (sync->background)
		background_wait(sync->background, sync->jobs, IGNORE_ERROR);
	sync->bounds[0] = sync->final = offset;
	sync->cut = sync->batches = sync->exchanged = 0;
}

bool sync_leaves_weights(const struct sync *sync)
{
	const struct sync_strategy *strategy = sync->strategy;

	return sync_adds_up(strategy) && !strategy->weights && !strategy->average && !sync->pace &&
	       !sync->before && !sync->mean && !sync->velocity && !sync->env.switches;
}

static bool hooks_use_weights(const struct sync *sync, size_t step)
{
	const struct sync_strategy *strategy = sync->strategy;

	if (sync->pace || sync->before || sync->velocity)
		return true;
	return (strategy->weights || strategy->average) &&
	       !(strategy->skips && strategy->skips(sync->state, step));
}

bool sync_reads_weights(const struct sync *sync, size_t step)
{
	return step + 1 == sync->replace_at || hooks_use_weights(sync, step);
}

struct sync_range sync_needs(const struct sync *sync, size_t step)
{
	if (sync->strategy->borrows || !hooks_use_weights(sync, step))
		return (struct sync_range){ 0 };
	return (struct sync_range){ .count = sync->count,
				    .slots = sync->env.velocity || sync->strategy->changes_slots,
				    .writes = true };
}

int sync_borrow(const struct sync_env *env, const struct sync_range *range, struct error *err)
{
	return env->borrow ? env->borrow(env->loss_arg, range, err) : 0;
}

void sync_skip_gradients(const struct sync_env *env)
{
	env->sync->specialised.gradients = NULL;
}

bool sync_delegate_sums(struct sync *sync)
{
	if (!sync->strategy->only_sums || !exchange_is_plain(sync->env.exchange) ||
	    (sync->env.plan && sync->env.plan->kind == PLAN_HIERARCHICAL))
		return false;
	sync_skip_gradients(&sync->env);
	return true;
}

bool sync_leaves_gradient(const struct sync *sync)
{
	return !(sync->strategy->gradients || sync->strategy->compute) ||
	       (sync->strategy->only_sums && sync->world->count == 1 &&
		exchange_is_plain(sync->env.exchange));
}

void sync_allow_offload(const struct sync_env *env, bool encodes)
{
	env->sync->offloads = env->world->count > 1;
	env->sync->encodes = encodes;
}

/* The host needs all weights to scale an update, or to derive a velocity from it. */
const struct offload *sync_offload(struct sync *sync, const struct offload_device *device)
{
	if (sync->strategy->only_sums)
		return offload_gradients(sync->env.exchange, sync->env.summing, device);
	if (!sync->offloads)
		return NULL;
	return offload_weights(sync->env.exchange, sync->encodes,
			       sync->before || sync->env.velocity ? NULL : device);
}

float sync_take_scale(struct sync *sync)
{
	float scale = sync->scale;

	sync->scale = 1;
	return scale;
}

int sync_abandon(struct sync *sync, struct error *err)
{
	sync->final = 0;
	return sync_gradients(sync, err);
}

bool sync_sum(struct sync *sync, float *x, size_t count, bool derivatives)
{
	bool scales = derivatives && sync->scale != 1;
	struct group training = *sync->world;
	double begin = clock_now(), took_s;
	struct error err;
	int status;

	training.id = TRAINING;
	if (scales)
		cpu_scale(x, sync->scale, count);
	status = coll_allreduce(sync->net, &training, COLL_AUTO, x, count, &err);
	if (scales && sync->scale > 0)
		cpu_scale(x, 1 / sync->scale, count);
	took_s = clock_now() - begin;
	pthread_mutex_lock(&sync->lock);
	sync->times.comm_s += took_s;
	sync->times.exposed_s += took_s;
	sync->times.sums_s += took_s;
	pthread_mutex_unlock(&sync->lock);
	if (status < 0)
		sync_fail(sync, &err);
	return status == 0;
}

int sync_gradients(struct sync *sync, struct error *err)
{
	double begin = clock_now();

	assert(sync->final == 0);
	if (sync->background)
		background_wait(sync->background, sync->jobs, IGNORE_ERROR);
	sync->times.exposed_s += clock_now() - begin;
	return sync_check(sync, err);
}

double sync_lr_factor(const struct sync *sync)
{
	return sync->strategy->lr_factor ? sync->strategy->lr_factor(sync->state, sync->step) : 1;
}

int sync_weights(struct sync *sync, size_t step, float *weight, struct error *err)
{
	double begin = clock_now(), took_s;
	int status = 0;

	if (sync->before)
		sync_weigh(weight, sync->before, (float)sync->part, sync->count);
	if (sync->strategy->weights)
		status = sync->strategy->weights(sync->state, step, weight, err);
	took_s = clock_now() - begin;
	pthread_mutex_lock(&sync->lock);
	sync->times.comm_s += took_s;
	sync->times.exposed_s += took_s;
	pthread_mutex_unlock(&sync->lock);
	if (status < 0)
		return status;
	if (!sync->pace) {
		velocity_end(sync->velocity, weight);
		return 0;
	}
	sync->clock[0] = (float)(step + 1);
	sync->clock[1] = 1;
	return pace_step(sync->pace, err);
}

float *sync_aggregate(struct sync *sync)
{
	return sync->strategy->aggregate ? sync->strategy->aggregate(sync->state) : NULL;
}

struct drift sync_drift(struct sync *sync)
{
	struct drift drift = drift_none();

	sync_lock(sync);
	if (sync->strategy->report)
		sync->strategy->report(sync->state, &drift);
	sync_unlock(sync);
	if (sync->pace)
		drift.waited_s = sync->times.waited_s;
	return drift;
}

int sync_drain(struct sync *sync, struct error *err)
{
	return sync->strategy->drain ? sync->strategy->drain(sync->state, err) : 0;
}

void sync_lend_scratch(struct sync *sync, float *block)
{
	sync->scratch = sync->strategy->borrows ? block : NULL;
}

int sync_mean(struct sync *sync, const float *weight, const float **mean, struct error *err)
{
	struct sync_range all = { .count = sync->count };
	bool equal = !sync->mean;
	float *sum;

	*mean = weight;
	if (sync->strategy->published && sync->strategy->published(sync->state)) {
		*mean = sync->strategy->published(sync->state);
		return 0;
	}
	if (sync_drain(sync, err) < 0)
		return -1;
	if ((sync->mean || sync->env.switches) && sync_borrow(&sync->env, &all, err) < 0)
		return -1;
	/* A script's buffers and optimizer state may differ, although gradients are summed. */
	if (sync->env.switches && sync->strategy->replicated &&
	    coll_equal(sync->net, sync->world, weight, sync->count * sizeof(*weight), &equal, err) <
		    0)
		return -1;
	sync->has_mean = false;
	if (equal)
		return 0;
	if (!sync->mean)
		sync->mean = xaligned(sync->count * sizeof(*sync->mean));
	sum = sync->scratch ? sync->scratch : sync->mean;
	memcpy(sum, weight, sync->count * sizeof(*weight));
	if (sync->strategy->weighs)
		cpu_scale(sum, (float)sync_part(&sync->env, sync->world), sync->count);
	if (coll_allreduce(sync->net, sync->world, COLL_AUTO, sum, sync->count, err) < 0)
		return -1;
	cpu_scale(sum, 1 / (float)sync->world->count, sync->count);
	*mean = sum;
	sync->has_mean = !sync->scratch;
	return 0;
}

int sync_last_mean(struct sync *sync, const float *weight, const float **mean, struct error *err)
{
	*mean = sync->mean;
	return sync->has_mean ? 0 : sync_mean(sync, weight, mean, err);
}

struct sync_times sync_times(const struct sync *sync)
{
	return sync->times;
}

void sync_clear_times(struct sync *sync)
{
	sync->times = (struct sync_times){ 0 };
}

size_t sync_state(struct sync *sync, struct state_array *arrays)
{
	size_t count = sync_arrays_list(&sync->arrays, false, arrays);

	assert(count < STATE_ARRAYS); /* leaves room for the clock */
	if (sync->pace)
		arrays[count++] = (struct state_array){ "clock", sync->clock, 2 };
	return count;
}

size_t sync_shared_state(struct sync *sync, struct state_array *arrays)
{
	return sync_arrays_list(&sync->arrays, true, arrays);
}

void sync_free(struct sync *sync)
{
	if (sync)
		sync_end(sync);
	free(sync);
}
