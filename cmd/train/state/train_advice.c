/* Supplies the job and the network for the advice of lib/rundir/waiting.h. */
#include "cmd/train/state/train_advice.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/links/links.h"
#include "lib/plan/choice_search.h"
#include "lib/protocol/rank_plan.h"
#include "lib/rundir/progress.h"
#include "lib/rundir/waiting.h"
#include "lib/system/log.h"
#include "runtime/job/job.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_parallel.h"
#include "runtime/job/job_privacy.h"
#include "runtime/job/job_private.h"

static char *advice_of(const struct train_advice *advice, struct choice_env env)
{
	const struct links *planned = advice->planned;
	SCOPED(links_release) struct links emulated = { 0 };
	SCOPED_FREE int *host_of = NULL;

	if (!advice->env.job->params.emulate) {
		host_of = rank_plan_host_of(advice->env.hosts);
		env.links = links_have_any_rate(planned) ? planned : NULL;
	} else if (network_emulated(&emulated, &host_of, &advice->env, IGNORE_ERROR) == 0) {
		env.links = &emulated;
	} else {
		return NULL;
	}
	env.host_of = host_of;
	return host_of[0] != host_of[env.world - 1] ? waiting_advice(advice->waiting, &env) : NULL;
}

/* Differentially private runs get no advice, as `--auto` would replace their scheme. */
static const char *advise(void *arg, const struct control_step *parts,
			  const struct progress_totals *totals)
{
	struct train_advice *advice = arg;
	struct choice_env env = { .steps = (size_t)totals->steps };

	if (advice->text || job_privacy(advice->env.job) != JOB_NO_NOISE ||
	    totals->parameters == 0 || !waiting_add(advice->waiting, parts))
		return advice->text;
	env.world = (int)hosts_slots(advice->env.hosts);
	job_choice_inputs(advice->env.job, (double)totals->parameters * sizeof(float), &env);
	advice->text = advice_of(advice, env);
	if (advice->text)
		log_info("%s", advice->text);
	return advice->text;
}

static const char *watch_loss(void *arg, const struct control_step *parts,
			      const struct progress_totals *totals)
{
	struct loss_trend *trend = arg;

	(void)parts;
	if (trend->step == 0 || 4 * totals->step <= 3 * totals->steps) {
		trend->step = totals->step;
		trend->before = totals->last_loss;
	}
	return NULL;
}

void train_advice_end(const struct train_advice *advice, const struct progress_totals *totals)
{
	const struct job *job = advice->env.job;
	struct loss_trend trend = advice->trend;
	SCOPED_BUF struct buf text = { 0 };

	trend.last = totals->last_loss;
	if (trend.step)
		job_method(job)->rules.review(&trend, &text);
	if (text.length)
		log_warn("sync.strategy=%s has not converged: %s", job->sync.entry->name,
			 buf_text(&text));
}

/* Strategies that need every rank's own gradient defend against faulty ranks, which `--auto` does
 * not. It does not support sync.only or divided models either. */
void train_advice_watch(struct train_advice *advice, struct progress_env *env)
{
	const struct job *job = advice->env.job;

	if (job_method(job)->rules.review) {
		env->advise = watch_loss;
		env->advise_arg = &advice->trend;
		return;
	}
	if (job_selects_tensors(job) || job_divides_model(job) ||
	    job_strategy(job)->payload == SYNC_PAYLOAD_RAW_GRADIENTS)
		return;
	waiting_free(advice->waiting);
	advice->waiting = waiting_new(env->world);
	env->advise = advise;
	env->advise_arg = advice;
}

void train_advice_release(struct train_advice *advice)
{
	waiting_free(advice->waiting);
	free(advice->text);
	*advice = (struct train_advice){ 0 };
}
