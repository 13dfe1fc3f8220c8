/* The rules for jobs whose strategy is a solver. */
#include "runtime/methods/solver/job_solver.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/config/setting.h"
#include "runtime/job/job.h"
#include "runtime/methods/solver/solver.h"
#include "runtime/model/layer.h"
#include "runtime/sync/registry.h"

const struct solver *job_solver(const struct job *job)
{
	return job->sync.entry ? job_strategy(job)->solver : NULL;
}

void job_solver_defaults(struct settings *given)
{
	const struct setting *named = settings_find(given, "sync.strategy");
	struct job job = { 0 };
	struct location place;
	char iterations[32];

	if (named && named->count == 1)
		job.sync.entry = registry_find(&sync_strategies, named->values[0]);
	if (!named || !job_solver(&job))
		return;
	place = named->value_location;
	snprintf(iterations, sizeof(iterations), "%zu", job_solver(&job)->iterations);
	if (!settings_find(given, "train.epochs"))
		settings_set(given, "train.epochs", iterations, place);
	if (!settings_find(given, "train.eval_every"))
		settings_set(given, "train.eval_every", "10", place);
}

/* Fails with the strategies that suit the model. */
static int refuse_model(const struct job *job, const struct model_traits *traits, const char *need,
			struct error *err)
{
	struct buf names = { 0 };

	for (const struct entry *const *at = sync_strategies.entries; *at; at++) {
		const struct solver *solver = job_solver(&(struct job){ .sync.entry = *at });

		if (solver && (traits->linear || !solver->needs_convex) &&
		    (traits->smooth || !solver->needs_smooth))
			buf_addf(&names, ", %s", (*at)->name);
	}
	error_set(err, "sync.strategy: the solver '%s' needs %s; for this model, use bsp%s",
		  job->sync.entry->name, need, buf_text(&names));
	buf_release(&names);
	return -1;
}

int job_solver_check_model(const struct job *job, const struct model *model, struct error *err)
{
	const struct solver *solver = job_solver(job);
	struct model_traits traits;

	if (!solver)
		return 0;
	traits = model_traits(model);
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
	static const char *const prefixes[] = { "train.optimizer", "train.schedule", "train.batch",
						"train.clip", "data.drop_last" };

	for (size_t i = 0; i < ARRAY_SIZE(prefixes); i++)
		if (strncmp(key, prefixes[i], strlen(prefixes[i])) == 0)
			return true;
	return false;
}

void job_solver_unused(const struct job *job, const struct settings *resolved, struct buf *out)
{
	struct settings given = { 0 }, defaults = { 0 };
	struct problems ignored = { 0 };
	struct job empty = { 0 };

	if (!job_solver(job))
		return;
	job_read(&empty, &given, &defaults, &ignored);
	for (size_t i = 0; i < resolved->count; i++) {
		const struct setting *own = &resolved->entries[i];
		const struct setting *usual = settings_find(&defaults, own->key);

		if (is_unused(own->key) && usual && own->count == 1 && usual->count == 1 &&
		    strcmp(own->values[0], usual->values[0]) != 0)
			buf_addf(out, "%s%s", out->length ? ", " : "", own->key);
	}
	job_release(&empty);
	settings_release(&given);
	settings_release(&defaults);
	problems_release(&ignored);
}
