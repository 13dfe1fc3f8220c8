/* Evaluations and checkpoints between training steps. */
#include "runtime/train/periodic.h"

#include <math.h>

#include "lib/base/error.h"
#include "lib/base/slice.h"
#include "lib/protocol/class_scores.h"
#include "lib/system/clock.h"
#include "runtime/data/core/pooled.h"
#include "runtime/device/cpu.h"
#include "runtime/job/backend.h"
#include "runtime/sync/core/sync.h"
#include "runtime/train/activity.h"
#include "runtime/train/gate.h"
#include "runtime/train/loop_state.h"

/* Steps between comparisons of the replicas. Each costs a round trip and a pass over the weights.
 */
enum { MEET_EVERY = 100 };

static bool evaluates_own_weights(const struct loop *loop, bool last)
{
	return !loop->parts.replicated && !loop->parts.confidential &&
	       (loop->eval_ranks == EVAL_RANKS_ALWAYS ||
		(loop->eval_ranks == EVAL_RANKS_END && last));
}

/* Each rank evaluates the trained model on its slice of the test data. The initial weights are
 * the same on all ranks, and cannot be the best, as no checkpoint holds them. */
static int evaluate_slice(struct loop *loop, size_t completed, bool last, struct error *err)
{
	struct backend *backend = loop->backend;
	struct class_scores classes;
	struct backend_test slice = { .classes = &classes },
			    own = { .count = backend->report.test_samples };
	const float *mean = backend->weight;
	double began = clock_now();
	int status;

	if (backend->report.test_samples == 0)
		return 0;
	if ((backend->ops->fetch && backend->ops->fetch(backend, err) < 0) ||
	    (completed > 0 && sync_mean(loop->sync, backend->weight, &mean, err) < 0))
		return -1;
	loop->averaged_s = clock_now() - began;
	slice.first = slice_start(own.count, loop->world.count, loop->world.index, &slice.count);
	if (backend->pooled) {
		own.count = backend->pooled->test_here;
		slice.first = pooled_test_slice(backend->pooled, loop->metrics.rank, &slice.count);
	} else if (backend->own_tests) {
		slice.first = 0;
		slice.count = own.count = *backend->own_tests;
	}
	class_scores_new(&classes, backend->report.classes, false);
	activity_computes(loop->activity, completed);
	status = backend->ops->evaluate(backend, mean, &slice, err);
	if (status == 0 && completed > 0 && evaluates_own_weights(loop, last))
		status = backend->ops->evaluate(backend, backend->weight, &own, err);
	activity_waits(loop->activity);
	if (status == 0 && completed > 0)
		status = early_stop_judge(&loop->early, loop->all, &loop->everyone, &slice.score,
					  completed, err);
	if (status == 0)
		metrics_eval(&loop->metrics, completed, &slice, own.score.count ? &own.score : NULL,
			     &loop->early.best);
	class_scores_release(&classes);
	return status;
}

/* Detects a GPU or NCCL that has begun to compute wrong results without reporting an error. */
static int compare_replicas(struct loop *loop, size_t completed, struct error *err)
{
	const struct backend *backend = loop->backend;
	size_t bytes = model_count(backend->model) * sizeof(float);
	bool equal = true;

	if (backend->compares &&
	    coll_equal(loop->net, &loop->world, backend->weight, bytes, &equal, err) < 0)
		return -1;
	if (equal)
		return 0;
	return error_as(
		err, ERROR_DIVERGED,
		"the ranks' weights differ at step %zu, so a GPU or NCCL has computed wrong "
		"results; "
		"the figures since the last checkpoint are invalid and nothing was saved; "
		"run `dstrain hosts check`, or try DSTRAIN_NCCL=no",
		completed);
}

static int save(struct loop *loop, size_t completed, bool last, struct error *err)
{
	struct backend *backend = loop->backend;
	const struct backend *whole = backend_whole(backend);

	loop->saved_step = completed;
	loop->early.fresh = false;
	if (backend_fetch(backend, err) < 0)
		return -1;
	/* Keeps the previous checkpoints instead of writing one with invalid weights. */
	if (!isfinite(cpu_sum_squares(whole->weight, model_count(whole->model))))
		return error_as(err, ERROR_DIVERGED,
				"the weights became NaN or infinite at step %zu (first seen in "
				"'%s'); try a lower learning rate or gradient clipping",
				completed, model_nonfinite(whole->model, whole->weight, NULL));
	if (compare_replicas(loop, completed, err) < 0)
		return -1;
	return checkpoint_save(&loop->parts, completed, !last, &loop->sender, err);
}

static bool is_due(const struct loop *loop, size_t every, size_t completed)
{
	return completed == loop->steps || (every && completed % every == 0);
}

/* Returns true if the last evaluation calls for a checkpoint that has not been written yet. */
static bool evaluation_needs_checkpoint(const struct loop *loop)
{
	return loop->early.fresh && (loop->early.better || loop->early.ends);
}

static bool needs_checkpoint(const struct loop *loop, size_t completed)
{
	return is_due(loop, loop->checkpoint_every, completed) || evaluation_needs_checkpoint(loop);
}

static bool meets(const struct loop *loop, size_t completed)
{
	if (!loop->backend->ops->meet)
		return false;
	return (loop->backend->report.test_samples && is_due(loop, loop->eval_every, completed)) ||
	       is_due(loop, loop->checkpoint_every, completed) ||
	       (loop->parts.replicated && completed % MEET_EVERY == 0);
}

bool periodic_is_due(const struct loop *loop, size_t completed)
{
	return is_due(loop, loop->eval_every, completed) ||
	       is_due(loop, loop->checkpoint_every, completed) || meets(loop, completed);
}

int periodic_meet(struct loop *loop, size_t completed, bool last, struct error *err)
{
	struct backend *backend = loop->backend;

	if (!backend->ops->meet || completed <= loop->met_step || !(last || meets(loop, completed)))
		return 0;
	loop->met_step = completed;
	return backend->ops->meet(backend, completed, &loop->finished, err);
}

static int evaluate_unlocked(struct loop *loop, size_t completed, bool last, struct error *err)
{
	int status;

	recovery_unlock(&loop->recovery);
	status = evaluate_slice(loop, completed, last, err);
	recovery_lock(&loop->recovery);
	return status;
}

int periodic_begin(struct loop *loop, struct error *err)
{
	return loop->evaluates_first ? evaluate_unlocked(loop, 0, false, err) : 0;
}

int periodic_resume(struct loop *loop, struct error *err)
{
	const struct recovery *recovery = &loop->recovery;
	size_t step = loop->first_step;
	bool last = step == loop->steps;

	loop->saved_step = loop->met_step = step;
	if (step == 0 || !recovery->inherits)
		return 0;
	if (!recovery->evaluated && is_due(loop, loop->eval_every, step) &&
	    evaluate_slice(loop, step, last, err) < 0)
		return -1;
	if (recovery->saved)
		return 0;
	if (needs_checkpoint(loop, step) || (recovery->evaluated && loop->early.best.step == step))
		return save(loop, step, last || loop->early.ends, err);
	loop->saved_step = step - 1; /* the inherited state is not on disk */
	return 0;
}

int periodic_evaluate(struct loop *loop, size_t completed, struct error *err)
{
	if (!is_due(loop, loop->eval_every, completed))
		return 0;
	return evaluate_unlocked(loop, completed, completed == loop->steps, err);
}

int periodic_checkpoint(struct loop *loop, size_t completed, struct error *err)
{
	int status;

	if (!needs_checkpoint(loop, completed))
		return 0;
	recovery_unlock(&loop->recovery);
	status = save(loop, completed, completed == loop->steps || loop->early.ends, err);
	recovery_lock(&loop->recovery);
	return status;
}

int periodic_requested(struct loop *loop, size_t completed, struct error *err)
{
	if (completed > loop->saved_step && gate_saves(loop->gate, completed))
		return save(loop, completed, false, err);
	return 0;
}

int periodic_finish(struct loop *loop, size_t completed, struct error *err)
{
	if (completed > 0 && !is_due(loop, loop->eval_every, completed) &&
	    (loop->finished || gate_ends(loop->gate)) &&
	    evaluate_slice(loop, completed, true, err) < 0)
		return -1;
	if (completed > loop->saved_step || loop->early.fresh)
		return save(loop, completed, true, err);
	return 0;
}

int periodic_cut(struct loop *loop, struct sync_cut *cut, struct error *err)
{
	const struct recovery *recovery = &loop->recovery;
	bool unsaved = recovery->inherits && !recovery->saved && cut->completed == loop->first_step;
	int status = 0;

	recovery_unlock(&loop->recovery);
	if (cut->evaluate && cut->completed > 0)
		status = evaluate_slice(loop, cut->completed, cut->stop, err);
	unsaved |= cut->completed > loop->first_step && cut->completed > loop->saved_step;
	cut->save |= evaluation_needs_checkpoint(loop) || (cut->stop && unsaved);
	cut->stop |= loop->early.ends;
	if (status == 0 && cut->save)
		status = save(loop, cut->completed, cut->stop, err);
	recovery_lock(&loop->recovery);
	return status;
}
