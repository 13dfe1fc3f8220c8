/* The training loop of one rank. */
#include "runtime/train/loop.h"

#include <math.h>
#include <stdint.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/slice.h"
#include "lib/protocol/class_scores.h"
#include "lib/system/clock.h"
#include "runtime/checkpoint/checkpoint_memory.h"
#include "runtime/device/cpu.h"
#include "runtime/job/backend.h"
#include "runtime/sync/core/sync.h"
#include "runtime/train/activity.h"
#include "runtime/train/gate.h"
#include "runtime/train/state_lock.h"
#include "runtime/transport/transport.h"

/* State of a step until its last gradients. */
struct pass {
	struct loop *loop;
	size_t step;
	double begun; /* clock_now */
};

/* Sleeps to extend a step to its injected duration, unless the rank has to stop. */
static void linger(const struct pass *pass)
{
	enum { SLICES_PER_S = 10 };
	struct loop *loop = pass->loop;
	struct error ignored;
	double now = clock_now();
	double until = pass->begun + fault_lasts(&loop->fault, pass->step, now - pass->begun);

	while (now < until && net_check_all(loop->net, &ignored) == 0) {
		if (!gate_doze(loop->gate, fmin(until, now + 1.0 / SLICES_PER_S)))
			return;
		now = clock_now();
	}
}

static void loop_ready(void *arg, size_t offset, size_t count)
{
	struct pass *pass = arg;
	struct loop *loop = pass->loop;

	fault_gradient(&loop->fault, pass->step, offset, loop->backend->grad + offset, count);
	if (offset == 0)
		linger(pass);
	sync_ready(loop->sync, offset, count);
}

static bool wants_own(const struct loop *loop, bool last)
{
	return !loop->parts.replicated && (loop->eval_ranks == EVAL_RANKS_ALWAYS ||
					   (loop->eval_ranks == EVAL_RANKS_END && last));
}

static int loop_fetch(struct loop *loop, struct error *err)
{
	struct backend *backend = loop->backend;

	return backend->ops->fetch ? backend->ops->fetch(backend, err) : 0;
}

/* Each rank evaluates the trained model on its slice of the test data. */
static int evaluate_slice(struct loop *loop, size_t completed, bool last, struct error *err)
{
	struct backend *backend = loop->backend;
	struct class_scores classes;
	struct backend_test slice = { .classes = &classes },
			    own = { .count = backend->test_samples };
	const float *mean;
	int status;

	if (backend->test_samples == 0)
		return 0;
	if (loop_fetch(loop, err) < 0 || sync_mean(loop->sync, backend->weight, &mean, err) < 0)
		return -1;
	slice.first = slice_start(own.count, loop->world.count, loop->world.index, &slice.count);
	class_scores_new(&classes, backend->classes, false);
	activity_computes(loop->activity, completed);
	status = backend->ops->evaluate(backend, mean, &slice, err);
	if (status == 0 && wants_own(loop, last))
		status = backend->ops->evaluate(backend, backend->weight, &own, err);
	activity_waits(loop->activity);
	if (status == 0)
		status = early_stop_judge(&loop->early, loop->net, &loop->world, &slice.score,
					  completed, err);
	if (status == 0)
		metrics_eval(&loop->metrics, completed, &slice, own.score.count ? &own.score : NULL,
			     &loop->early.best);
	class_scores_release(&classes);
	return status;
}

static int save(struct loop *loop, size_t completed, bool last, struct error *err)
{
	struct backend *backend = loop->backend;

	loop->early.fresh = false;
	if (loop_fetch(loop, err) < 0)
		return -1;
	/* Keeps the previous checkpoints instead of writing one with invalid weights. */
	if (!isfinite(cpu_sum_squares(backend->weight, model_count(backend->model))))
		return error_diverged(
			err,
			"the weights are not finite at step %zu, first in '%s'; a smaller "
			"learning rate or gradient clipping may help",
			completed, model_nonfinite(backend->model, backend->weight, NULL));
	return checkpoint_save(&loop->parts, completed, !last, &loop->sender, err);
}

/* Until end_reading, the state does not change, and another thread can read it. */
static void let_read(struct loop *loop)
{
	if (loop->keeping.outside)
		state_lock_yield(loop->keeping.lock);
}

static void end_reading(struct loop *loop)
{
	if (loop->keeping.outside)
		state_lock_hold(loop->keeping.lock);
}

/* Before the weights are averaged in place: half an average must not be kept. */
static void guard_weights(struct loop *loop)
{
	struct loop_keeping *keeping = &loop->keeping;
	const struct backend *backend = loop->backend;

	if (!keeping->copy)
		return;
	memcpy(keeping->copy, backend->weight, model_count(backend->model) * sizeof(float));
	keeping->weight = keeping->copy;
}

static void trust_weights(struct loop *loop)
{
	loop->keeping.weight = loop->backend->weight;
}

/* The ranks go on from here in another view, as they would from a checkpoint. A collective. */
static int loop_leave(struct loop *loop, size_t completed, struct error *err)
{
	struct loop_keeping *keeping = &loop->keeping;

	if (net_check_all(loop->net, err) < 0 || loop_fetch(loop, err) < 0 ||
	    sync_mean(loop->sync, loop->backend->weight, &keeping->weight, err) < 0)
		return -1;
	keeping->completed = completed;
	keeping->common = true;
	/* Others may wait for data of this rank; those that it leaves first have all they need. */
	coll_barrier(loop->net, &loop->world, err);
	return 0;
}

void loop_keep(struct loop *loop)
{
	struct loop_keeping *keeping = &loop->keeping;
	const struct backend *backend = loop->backend;

	keeping->outside = keeping->lock && !backend->ops->save && !backend->device[0];
	keeping->completed = loop->first_step;
	if (!loop->parts.replicated && loop->world.count > 1)
		keeping->copy = xaligned(model_count(backend->model) * sizeof(float));
	trust_weights(loop);
}

int loop_write(struct loop *loop, struct checkpoint_memory *memory, struct error *err)
{
	const struct loop_keeping *keeping = &loop->keeping;

	*memory = (struct checkpoint_memory){
		.about = { .rank = loop->sender.rank,
			   .step = keeping->completed,
			   .common = keeping->common,
			   .first_step = loop->first_step,
			   .samples = loop->backend->samples,
			   .steps_per_epoch = loop->backend->steps_per_epoch },
	};
	if (loop_fetch(loop, err) < 0)
		return -1;
	return checkpoint_memory_write(memory, &loop->parts, keeping->weight, err);
}

static bool due(size_t every, size_t completed, size_t steps)
{
	return completed == steps || (every && completed % every == 0);
}

/* Whether the next step follows without an average, an evaluation, a checkpoint or a stop. It has
 * begun then, as far as others are concerned. */
static bool goes_on(struct loop *loop, size_t completed)
{
	return sync_leaves_weights(loop->sync) && !due(loop->eval_every, completed, loop->steps) &&
	       !due(loop->checkpoint_every, completed, loop->steps) &&
	       gate_try(loop->gate, completed);
}

/* `done`: progress for schedules, in steps of all ranks; `step`: this rank's. */
static int train_step(struct loop *loop, size_t step, size_t done, struct error *err)
{
	struct backend *backend = loop->backend;
	struct pass pass = { .loop = loop, .step = step };
	struct backend_step result = { 0 };
	double part;
	int status;

	metrics_begin(&loop->metrics);
	activity_computes(loop->activity, step + 1);
	if (backend->ops->load(backend, step, &part, err) < 0)
		return -1;
	metrics_data(&loop->metrics);
	pass.begun = clock_now();
	sync_share(loop->sync, part);
	sync_step(loop->sync, step, backend->weight, backend->grad);
	let_read(loop);
	status = backend->ops->gradients(backend, loop_ready, &pass, &result, err);
	end_reading(loop);
	if (status < 0)
		return -1;
	metrics_compute(&loop->metrics);
	activity_waits(loop->activity);
	if (sync_gradients(loop->sync, err) < 0)
		return -1;
	metrics_other(&loop->metrics);
	backend->goes_on = goes_on(loop, step + 1);
	if (backend->ops->update(backend, done, &result, err) < 0)
		return -1;
	metrics_compute(&loop->metrics);
	loop->keeping.completed = done + 1;
	guard_weights(loop);
	if (sync_weights(loop->sync, step, backend->weight, err) < 0)
		return -1;
	trust_weights(loop);
	metrics_step(&loop->metrics, step + 1, &result.score, result.lr, result.norm);
	return 0;
}

/* True if the last evaluation asks for a checkpoint that is not there yet. */
static bool wants_save(const struct loop *loop)
{
	return loop->early.fresh && (loop->early.better || loop->early.ends);
}

static int loop_meet(struct loop *loop, struct sync_cut *cut, struct error *err)
{
	int status = 0;

	guard_weights(loop);
	if (sync_cut(loop->sync, loop->backend->weight, cut, err) < 0)
		return -1;
	trust_weights(loop);
	if (cut->stop && cut->completed < loop->steps && gate_leaves(loop->gate))
		return loop_leave(loop, cut->completed, err);
	let_read(loop);
	if (cut->evaluate)
		status = evaluate_slice(loop, cut->completed, cut->stop, err);
	cut->save |=
		wants_save(loop) || (cut->stop && loop->keeping.inherits && !loop->keeping.saved &&
				     cut->completed == loop->first_step);
	cut->stop |= loop->early.ends;
	if (status == 0 && cut->save)
		status = save(loop, cut->completed, cut->stop, err);
	end_reading(loop);
	return status;
}

double loop_rate(void *arg, size_t step)
{
	const struct loop *loop = arg;

	return loop->backend->ops->rate(loop->backend, numbers_min(step, loop->steps - 1));
}

double loop_loss(void *arg, size_t step, const float *weight)
{
	struct loop *loop = arg;

	return loop->backend->ops->loss(loop->backend, step, weight);
}

static int loop_start(struct loop *loop, struct error *err)
{
	struct backend *backend = loop->backend;

	if (backend->ops->start && backend->ops->start(backend, loop->sync, err) < 0)
		return -1;
	metrics_start(&loop->metrics);
	return 0;
}

int loop_run_paced(struct loop *loop, size_t *completed, struct error *err)
{
	struct sync_cut cut = { .stop = loop->first_step >= loop->steps };

	if (loop_start(loop, err) < 0)
		return -1;
	while (!cut.stop) {
		int go;

		guard_weights(loop);
		go = sync_go(loop->sync, loop->backend->weight, err);
		if (go < 0)
			return -1;
		trust_weights(loop);
		if ((go ? train_step(loop, sync_steps(loop->sync),
				     numbers_min(sync_progress(loop->sync), loop->steps - 1), err)
			: loop_meet(loop, &cut, err)) < 0)
			return -1;
	}
	*completed = cut.completed;
	return 0;
}

/* Evaluates and saves after a step, where that is due and not done. Sets *saved to the step of the
 * newest checkpoint. */
static int conclude_step(struct loop *loop, size_t completed, const struct loop_keeping *done,
			 size_t *saved, struct error *err)
{
	bool last = completed == loop->steps, best = false;

	if (done->evaluated)
		best = loop->early.best.step == completed;
	else if (due(loop->eval_every, completed, loop->steps) &&
		 evaluate_slice(loop, completed, last, err) < 0)
		return -1;
	if (done->saved ||
	    !(best || due(loop->checkpoint_every, completed, loop->steps) || wants_save(loop)))
		return 0;
	*saved = completed;
	return save(loop, completed, last || loop->early.ends, err);
}

int loop_run(struct loop *loop, size_t *completed, struct error *err)
{
	static const struct loop_keeping nothing;
	size_t step = loop->first_step, saved = step;
	int status;

	if (loop_start(loop, err) < 0)
		return -1;
	if (step > 0 && loop->keeping.inherits) {
		saved -= !loop->keeping.saved;
		if (conclude_step(loop, step, &loop->keeping, &saved, err) < 0)
			return -1;
	}
	for (; step < loop->steps && !loop->early.ends &&
	       (loop->backend->goes_on || gate_pass(loop->gate, step));
	     step++) {
		if (step > saved && gate_saves(loop->gate, step)) {
			saved = step;
			if (save(loop, step, false, err) < 0)
				return -1;
		}
		if (train_step(loop, step, step, err) < 0)
			return -1;
		let_read(loop);
		status = conclude_step(loop, step + 1, &nothing, &saved, err);
		end_reading(loop);
		if (status < 0)
			return -1;
	}
	*completed = step;
	if (step < loop->steps && !loop->early.ends && gate_leaves(loop->gate))
		return loop_leave(loop, step, err);
	if (!due(loop->eval_every, step, loop->steps) && gate_ends(loop->gate) &&
	    evaluate_slice(loop, step, true, err) < 0)
		return -1;
	return step > saved || loop->early.fresh ? save(loop, step, true, err)
						 : 0; /* stopped early */
}
