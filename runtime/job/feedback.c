/* Chooses the kind of error feedback of a job, and the owner of its momentum. */
#include "runtime/job/feedback.h"

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/config/setting.h"
#include "runtime/compress/core/compress.h"
#include "runtime/exchange/exchange.h"
#include "runtime/job/job.h"
#include "runtime/job/version1.h"
#include "runtime/optim/optim.h"

enum { MANY_RANKS = 8 };      /* from which compressed updates trail bsp noticeably */
enum { ENOUGH_PERCENT = 20 }; /* of the coordinates, if they are chosen at random */

static bool votes(const struct part *part)
{
	const struct compressor *scheme = PART_AS(part, struct compressor);

	return scheme && scheme->vote && scheme->vote(part->params) != VOTE_NO;
}

static bool has_momentum(enum feedback feedback)
{
	return feedback == FEEDBACK_MOMENTUM || feedback == FEEDBACK_MOMENTUM_CORRECTED;
}

/* Compressed differences of weights have error feedback by construction. */
static bool has_feedback(const struct job *job)
{
	return job->compressor.entry && job->sync.entry && !sync_sends_deltas(job_strategy(job));
}

/* Returns the first lossy scheme, or the default scheme if there is none. */
static const struct part *scheme_of(const struct job *job)
{
	for (size_t i = 0; job_scheme_at(job, i); i++)
		if (job_scheme_is_lossy(job_scheme_at(job, i)))
			return job_scheme_at(job, i);
	return &job->compressor;
}

static bool any_rule_votes(const struct compress_rules *rules)
{
	for (size_t i = 0; i < rules->count; i++)
		if (votes(&rules->items[i].scheme))
			return true;
	return false;
}

/* Default of version 1. */
static enum feedback feedback_before(const struct job *job)
{
	if (version1_lacks_feedback(&job->compressor))
		return FEEDBACK_NONE;
	return exchange_feedback(&job->exchange_params, &job->compressor);
}

static enum feedback suiting(const struct job *job, bool moves, bool momentum)
{
	const struct part *part = scheme_of(job);
	const struct compressor *scheme = PART_AS(part, struct compressor);
	enum feedback feedback = exchange_feedback(&job->exchange_params, part);

	if (job->params.version == 1)
		return feedback_before(job);
	if (version1_lacks_feedback(part) && any_rule_votes(&job->compress_rules))
		return FEEDBACK_NONE;
	/* Sparse gradients of a rank with few classes: momentum that is reset with each sent
	 * coordinate has no effect. */
	if (scheme->sparse && job->shard.kind != SHARD_IID)
		return feedback;
	if (feedback == FEEDBACK_CLASSIC && scheme->feedback.corrected && moves && momentum)
		return FEEDBACK_MOMENTUM_CORRECTED;
	return feedback;
}

/* Delayed gradients that arrive together act like momentum; with both, weights diverge. */
static bool delays(const struct job *job)
{
	return job->params.version != 1 &&
	       job->exchange_params.feedback == 1 + (int)FEEDBACK_CLASSIC &&
	       PART_AS(scheme_of(job), struct compressor)->feedback.delays;
}

/* Error feedback needs clipping before accumulation, not after. That takes the whole gradient at
 * once. */
static void move_clip(struct job *job)
{
	if (job->params.version == 1 || job->params.clip == 0)
		return;
	job->exchange_params.clip = job->params.clip;
	job->params.clip = 0;
	job->sync_params.bucket_bytes = SIZE_MAX;
}

/* Momentum correction works where ranks sum gradients: elsewhere they sum updates, which include
 * momentum already. Returns true if the optimizer must disable its momentum. */
static bool feedback_adapt(struct job *job, const struct optim_momentum *momentum)
{
	struct exchange_params *params = &job->exchange_params;
	bool moves = job_strategy(job)->replicated, leaves = false;

	if (!params->feedback) {
		params->feedback = 1 + (int)suiting(job, moves, momentum->keep > 0);
		leaves = moves && momentum->keep > 0 && delays(job);
	}
	if (moves && params->feedback == 1 + (int)FEEDBACK_MOMENTUM_CORRECTED)
		move_clip(job);
	if (!moves || momentum->keep == 0 || !has_momentum((enum feedback)(params->feedback - 1)))
		return leaves;
	params->momentum = momentum->keep;
	params->dampening = momentum->dampening;
	params->nesterov = momentum->nesterov;
	return true;
}

static bool can_send_updates(const struct job *job)
{
	return has_feedback(job) && job_strategy(job)->with_updates &&
	       job_scheme_is_lossy(scheme_of(job));
}

/* Votes have no magnitude, and momentum belongs in front of the optimizer. */
static bool needs_gradients(const struct job *job)
{
	int feedback = job->exchange_params.feedback;

	return votes(&job->compressor) || any_rule_votes(&job->compress_rules) ||
	       (feedback && has_momentum((enum feedback)(feedback - 1)));
}

/* True if the scheme's large residuals mislead an adaptive optimizer. */
static bool misleads(const struct job *job)
{
	const struct part *scheme = scheme_of(job);
	const struct compress_feedback *feedback = &PART_AS(scheme, struct compressor)->feedback;

	return feedback->updates && !(feedback->absolute && feedback->absolute(scheme->params)) &&
	       exchange_feedback(&job->exchange_params, scheme) != FEEDBACK_NONE;
}

/* On non-IID data, separate adaptive optimizers do more harm than compressed gradients. */
static bool prefers_updates(const struct job *job)
{
	return can_send_updates(job) && !needs_gradients(job) && misleads(job) &&
	       job->shard.kind == SHARD_IID;
}

static bool sends_updates(const struct job *job, bool adaptive)
{
	if (job->exchange_params.target == EXCHANGE_TARGET_AUTO)
		return adaptive && prefers_updates(job);
	return job->exchange_params.target == EXCHANGE_TARGET_UPDATES && can_send_updates(job) &&
	       !needs_gradients(job);
}

/* Updates include the optimizer's momentum already. */
static void choose_target(struct job *job, bool adaptive)
{
	struct exchange_params *params = &job->exchange_params;
	enum feedback feedback;

	if (!sends_updates(job, adaptive))
		return;
	feedback = exchange_feedback(params, scheme_of(job));
	params->feedback = 1 + (int)(feedback == FEEDBACK_NONE ? FEEDBACK_NONE : FEEDBACK_CLASSIC);
	job->sync.entry = &job_strategy(job)->with_updates->entry;
}

bool feedback_is_replicated(const struct job *job)
{
	return job_strategy(job)->replicated && (job->optimizer.entry || !sends_updates(job, true));
}

void feedback_settle(struct job *job)
{
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);
	struct optim_momentum momentum = { 0 };

	if (!has_feedback(job) || !optimizer)
		return;
	choose_target(job, !optimizer->velocity);
	if (optimizer->momentum)
		momentum = optimizer->momentum(job->optimizer.params, false);
	if (feedback_adapt(job, &momentum))
		optimizer->momentum(job->optimizer.params, true);
}

int feedback_of_script(struct job *job, const struct optim_momentum *momentum, bool adaptive,
		       bool *leaves, struct error *err)
{
	choose_target(job, adaptive);
	*leaves = has_feedback(job) && feedback_adapt(job, momentum);
	if (*leaves || momentum->keep == 0 || !has_feedback(job) ||
	    !has_momentum(exchange_feedback(&job->exchange_params, &job->compressor)))
		return 0;
	return error_set(
		err,
		"compress.scheme: momentum would be applied twice: '%s' applies compress.momentum, "
		"and sync.strategy '%s' sends updates that already include the optimizer's "
		"momentum; set momentum=0 in the script, or set compress.feedback: classic",
		job->compressor.entry->name, job->sync.entry->name);
}

/* A scheme with an absolute threshold sends more of larger vectors, so rounds do not starve it. */
static void advise_on_adaptive(const struct job *job, double ranks, struct buf *out)
{
	const struct sync_strategy *strategy = job_strategy(job);
	const struct compressor *scheme = PART_AS(scheme_of(job), struct compressor);

	if (sync_targets_updates(strategy) && ranks >= MANY_RANKS)
		buf_addf(out,
			 "each of the %.0f ranks runs the adaptive optimizer on its own samples "
			 "alone, which slows training; raise train.batch, or set "
			 "compress.scheme=qsgd",
			 ranks);
	if (sync_targets_updates(strategy) || strategy->chosen_by_plan || strategy->compress)
		return;
	if (job->exchange_params.target == EXCHANGE_TARGET_GRADIENTS && prefers_updates(job))
		buf_addf(out,
			 "an adaptive optimizer trains poorly on gradients that are compressed "
			 "this much; set compress.target=updates");
	else if ((scheme->sparse && !scheme->feedback.absolute && misleads(job)) ||
		 (scheme->payload == PAYLOAD_FACTORS && strategy->skips))
		buf_addf(out,
			 "with sync.strategy '%s' and an adaptive optimizer, such strong "
			 "compression slows training; set compress.scheme=qsgd",
			 strategy->entry.name);
}

/* True if the scheme sends few coordinates, and not the largest ones. */
static bool starves(const struct part *part)
{
	const struct compressor *scheme = PART_AS(part, struct compressor);

	return scheme->feedback.delays &&
	       scheme->sparse->chosen(part->params, 100) < ENOUGH_PERCENT;
}

/* True if groups average their weights in every step, and the momentum follows these averages. */
static bool averages_in_groups(const struct sync_strategy *strategy)
{
	return strategy->payload == SYNC_PAYLOAD_GROUP_DELTAS && strategy->follows;
}

void feedback_advise(const struct job *job, const struct compress_conditions *conditions,
		     struct buf *out)
{
	const struct sync_strategy *strategy = job_strategy(job);
	const struct compressor *scheme = PART_AS(&job->compressor, struct compressor);
	bool has_votes = has_feedback(job) && strategy->gradients && votes(&job->compressor);

	if (scheme->planning.advise &&
	    (sync_adds_up(strategy) || sync_targets_updates(strategy) || has_votes))
		scheme->planning.advise(job->compressor.params, conditions, out);
	if (!out->length && scheme->sparse && averages_in_groups(strategy) &&
	    conditions->uneven_labels && conditions->ranks > 1)
		buf_addf(out,
			 "with sync.strategy '%s' on non-IID data, sparse averages can make "
			 "training diverge; set compress.scheme=qsgd",
			 strategy->entry.name);
	if (!out->length && conditions->adaptive && conditions->ranks > 1)
		advise_on_adaptive(job, conditions->ranks, out);
	if (!out->length && conditions->ranks > 1 && starves(&job->compressor))
		buf_addf(out,
			 "with sync.strategy '%s', most weights are rarely exchanged, which slows "
			 "training; set compress.scheme=qsgd",
			 strategy->entry.name);
}

/* Momentum both before and after the exchange would be applied twice. */
static void check_momentum(const struct job *job, const struct settings *resolved,
			   struct problems *problems)
{
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);

	if (!optimizer || !optimizer->momentum ||
	    optimizer->momentum(job->optimizer.params, false).keep == 0 ||
	    !has_momentum(exchange_feedback(&job->exchange_params, &job->compressor)))
		return;
	problems_add(problems, settings_find(resolved, "train.optimizer.momentum")->value_location,
		     "train.optimizer.momentum: momentum would be applied twice: compress.scheme "
		     "'%s' applies compress.momentum, and sync.strategy '%s' sends updates that "
		     "already include the optimizer's momentum; remove this key, or set "
		     "compress.feedback: classic",
		     job->compressor.entry->name, job->sync.entry->name);
}

/* A vote has no magnitude to subtract from the error. */
static void check_votes(const struct job *job, const struct settings *resolved,
			struct problems *problems)
{
	const struct compress_rules *rules = &job->compress_rules;
	enum feedback feedback = exchange_feedback(&job->exchange_params, &job->compressor);
	static const char text[] = "compress.feedback: error feedback cannot be used with majority "
				   "voting; set it to none, or set vote: no for '%s'";

	if (feedback != FEEDBACK_CLASSIC && feedback != FEEDBACK_MOMENTUM_CORRECTED)
		return;
	if (votes(&job->compressor))
		problems_add(problems, settings_find(resolved, "compress.feedback")->value_location,
			     text, job->compressor.entry->name);
	for (size_t i = 0; i < rules->count; i++)
		if (votes(&rules->items[i].scheme))
			problems_add(problems, rules->items[i].place, text,
				     rules->items[i].scheme.entry->name);
}

static void check_target(const struct job *job, const struct settings *resolved,
			 struct problems *problems)
{
	if (job->exchange_params.target == EXCHANGE_TARGET_UPDATES && can_send_updates(job) &&
	    needs_gradients(job))
		problems_add(
			problems, settings_find(resolved, "compress.target")->value_location,
			"compress.target: updates cannot be compressed with majority voting or "
			"with a compress.feedback that applies momentum; set compress.target "
			"to auto");
}

void feedback_check(const struct job *job, const struct settings *resolved,
		    struct problems *problems)
{
	if (!has_feedback(job))
		return;
	check_target(job, resolved, problems);
	check_momentum(job, resolved, problems);
	check_votes(job, resolved, problems);
}
