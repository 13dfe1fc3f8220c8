/* The method that all solvers share: its rules for a recipe, and its step. */
#include "runtime/methods/solver/solver.h"

#include <math.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/setting.h"
#include "lib/system/clock.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/job/job_read.h"
#include "runtime/sync/registry.h"
#include "runtime/train/activity.h"
#include "runtime/train/builtin.h"
#include "runtime/train/loop_state.h"
#include "runtime/train/straggler.h"

/* Returns NULL for other strategies. */
static const struct solver *solver_of(const struct part *part)
{
	const struct sync_strategy *strategy = PART_AS(part, struct sync_strategy);

	return strategy->method == &solver_method ? strategy->method_data : NULL;
}

static void solver_defaults(const struct sync_strategy *strategy, struct settings *given)
{
	const struct solver *solver = strategy->method_data;
	struct location place = settings_find(given, "sync.strategy")->value_location;

	if (!settings_find(given, "train.epochs"))
		settings_set(given, "train.epochs", units_format("%zu", solver->iterations).text,
			     place);
	if (!settings_find(given, "train.eval_every"))
		settings_set(given, "train.eval_every", "10", place);
}

/* Fails with the strategies that suit the model. */
static int refuse_model(const struct job *job, const struct model_traits *traits, const char *need,
			struct error *err)
{
	SCOPED_BUF struct buf names = { 0 };

	for (const struct entry *const *at = sync_strategies.entries; *at; at++) {
		const struct solver *solver = solver_of(&(struct part){ .entry = *at });

		if (solver && (traits->linear || !solver->needs_convex) &&
		    (traits->smooth || !solver->needs_smooth))
			buf_addf(&names, ", %s", (*at)->name);
	}
	error_set(err, "sync.strategy: the solver '%s' needs %s; for this model, use bsp%s",
		  job->sync.entry->name, need, buf_text(&names));
	return -1;
}

static int solver_check_model(const struct job *job, const struct model *model, size_t ranks,
			      struct error *err)
{
	const struct solver *solver = solver_of(&job->sync);
	struct model_traits traits = model_traits(model);

	(void)ranks;
	if (traits.stochastic)
		return error_set(err,
				 "sync.strategy: the solver '%s' needs a fixed loss for each "
				 "sample; remove the layer '%s', or set sync.strategy=bsp",
				 job->sync.entry->name, traits.stochastic);
	if (solver->needs_convex && !traits.linear)
		return refuse_model(job, &traits,
				    "a convex model: logistic, softmax, svm or one linear layer",
				    err);
	if (solver->needs_smooth && !traits.smooth)
		return refuse_model(job, &traits, "a differentiable loss", err);
	return 0;
}

static bool is_unused(const char *key)
{
	static const char *const patterns[] = { "train.optimizer*", "train.schedule*",
						"train.batch*",	    "train.clip*",
						"data.drop_last*",  NULL };

	return path_matches(key, patterns, 0);
}

/* Lists the keys that differ from their defaults, but have no effect on a solver. */
static void list_unused(const struct settings *resolved, struct buf *out)
{
	SCOPED(settings_release) struct settings given = { 0 }, defaults = { 0 };
	SCOPED(problems_release) struct problems ignored = { 0 };
	SCOPED(job_release) struct job empty = { 0 };

	job_read(&empty, &given, &defaults, &ignored);
	for (size_t i = 0; i < resolved->count; i++) {
		const struct setting *own = &resolved->entries[i];
		const struct setting *usual = settings_find(&defaults, own->key);

		if (is_unused(own->key) && usual && own->count == 1 && usual->count == 1 &&
		    strcmp(own->values[0], usual->values[0]) != 0)
			buf_addf(out, "%s%s", out->length ? ", " : "", own->key);
	}
}

static void solver_advise(const struct job *job, const struct settings *resolved, size_t ranks,
			  struct buf *out)
{
	SCOPED_BUF struct buf keys = { 0 };

	(void)ranks;
	(void)job;
	list_unused(resolved, &keys);
	if (keys.length)
		buf_addf(out,
			 "a solver uses all samples in each step and needs no optimizer, so it "
			 "ignores %s",
			 buf_text(&keys));
}

/* A small rise is normal, because ranks that disagree fit their own shards better. */
static void solver_review(const struct loss_trend *trend, struct buf *out)
{
	double before = trend->before, last = trend->last;
	bool falls = last < 0.995 * before;
	bool rises = last > 1.1 * before;

	if ((falls || rises) && fabs(last - before) > 1e-6)
		buf_addf(out,
			 "the objective %s from %.4g to %.4g after step %llu; %sraise train.epochs",
			 falls ? "fell" : "rose", before, last, (unsigned long long)trend->step,
			 falls ? "" : "use the solver's default settings, or ");
}

/* The built-in backend holds the model and the data, and evaluates. */
static int solver_create(struct backend **out, const struct backend_env *env, struct error *err)
{
	struct backend *backend;

	if (builtin_new(&backend, env, err) < 0)
		return -1;
	if (solver_check_model(env->job, backend->model, env->world, err) < 0) {
		backend_free(backend);
		return -1;
	}
	backend->method_state =
		objective_new(backend->model, env->train, backend->shard, env->job->sync.params);
	*out = backend;
	return 0;
}

static void solver_free_state(void *objective)
{
	objective_free(objective);
}

/* A solver iterates on a copy of the weights, so that they survive the loss of a peer. */
static int solver_step(struct loop *loop, size_t index, struct error *err)
{
	struct backend *backend = loop->backend;
	const struct solver *solver = sync_method_data(loop->sync);
	struct objective *objective = backend->method_state;
	size_t bytes = objective->count * sizeof(float);
	double busy_s = objective->busy_s;
	float *next = memcpy(backend->grad, backend->weight, bytes);
	struct score score;

	metrics_begin(&loop->metrics);
	activity_computes(loop->activity, index + 1);
	if (sync_iterate(loop->sync, solver->iterate, &objective->busy_s, index, next, err) < 0)
		return -1;
	score = objective_score(objective, next);
	if (!isfinite(score.loss_sum))
		return error_as(err, ERROR_DIVERGED,
				"the loss became NaN or infinite at step %zu; standardise "
				"the data, or use the solver's default settings",
				index + 1);
	memcpy(backend->weight, next, bytes);
	loop->recovery.completed = index + 1;
	straggler_delay(loop, index, clock_now() - (objective->busy_s - busy_s), 1);
	metrics_compute(&loop->metrics);
	activity_waits(loop->activity);
	metrics_step(&loop->metrics, index + 1, &score, 0, 0);
	return 0;
}

const struct method solver_method = {
	.full_batch = true,
	.rules = { .defaults = solver_defaults,
		   .check_model = solver_check_model,
		   .advise = solver_advise,
		   .review = solver_review },
	.create = solver_create,
	.step = solver_step,
	.free_state = solver_free_state,
};

int solver_unit(const struct sync_env *env, double *unit, struct error *err)
{
	SCOPED_FREE float *x = xcalloc(env->count, sizeof(*x));
	float sums[2] = { (float)objective_value(solver_objective(env), x, NULL) };
	double squares = 0;

	objective_squares(solver_objective(env), x);
	for (size_t i = 0; i < env->count; i++)
		squares += x[i];
	sums[1] = (float)(squares / (double)solver_objective(env)->traits.outputs);
	if (coll_allreduce(env->net, env->world, COLL_AUTO, sums, 2, err) < 0)
		return -1;
	*unit = sums[0] > 0 && sums[1] > 0 ? sqrt((double)sums[0] / sums[1]) : 1;
	return 0;
}
