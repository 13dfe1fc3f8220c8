/* Warnings about valid settings that harm the result. */
#include "cmd/recipe/advice.h"

#include <string.h>

#include "cmd/recipe/discarded.h"
#include "cmd/recipe/job_record.h"
#include "cmd/recipe/loaded_job.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/system/log.h"
#include "runtime/job/feedback.h"
#include "runtime/job/job.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_privacy.h"

static void advise_on_strategy(const struct job *job, size_t ranks)
{
	const struct sync_strategy *strategy = job_strategy(job);
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);
	struct sync_conditions conditions = { .ranks = ranks,
					      .uneven_labels = job->shard.kind != SHARD_IID };
	SCOPED_BUF struct buf advice = { 0 };

	conditions.adaptive = optimizer && !optimizer->velocity;
	conditions.momentum =
		!optimizer ||
		(optimizer->momentum && optimizer->momentum(job->optimizer.params, false).keep > 0);
	if (strategy->planning.advise && ranks > 1)
		strategy->planning.advise(job->sync.params, &conditions, &advice);
	if (advice.length)
		log_warn("sync.strategy=%s: %s", strategy->entry.name, buf_text(&advice));
}

/* Returns the setting with which all ranks sum their gradients. */
static const char *summing_setting(const struct sync_strategy *strategy)
{
	return sync_targets_updates(strategy) ? "compress.target=gradients" : "sync.strategy=bsp";
}

/* Only sgd's momentum can be corrected to follow the averaged weights. */
static void advise_on_optimizer(const struct job *job, size_t ranks)
{
	const struct sync_strategy *strategy = job_strategy(job);
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);

	if (ranks == 1 || job->shard.kind == SHARD_IID || !optimizer || optimizer->velocity ||
	    strategy->chosen_by_plan || job_method(job)->full_batch || job_adapts(job) ||
	    sync_adds_up(strategy))
		return;
	log_warn("train.optimizer=%s: with sync.strategy=%s, each rank adapts its step sizes to "
		 "its own data, which reduces accuracy on non-IID data; set %s, or "
		 "use train.optimizer=sgd with momentum",
		 optimizer->entry.name, strategy->entry.name, summing_setting(strategy));
}

static void advise_on_scheme(const struct job_load *load, size_t ranks)
{
	const struct job *job = &load->job;
	const struct compressor *scheme = PART_AS(&job->compressor, struct compressor);
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);
	struct compress_conditions conditions = { .ranks = (double)ranks,
						  .steps = (double)load->steps,
						  .uneven_labels = job->shard.kind != SHARD_IID };
	SCOPED_BUF struct buf advice = { 0 };

	if (!optimizer)
		return;
	if (optimizer->momentum)
		conditions.momentum = optimizer->momentum(job->optimizer.params, false).keep;
	conditions.rate = *(const double *)job->optimizer.params / (1 - conditions.momentum);
	conditions.adaptive = !optimizer->velocity;
	feedback_advise(job, &conditions, &advice);
	if (advice.length)
		log_warn("compress.scheme=%s: %s", scheme->entry.name, buf_text(&advice));
}

/* Only layers that normalise over a batch have an option `sync`. */
static bool normalises(const struct setting *setting)
{
	const char *last = strrchr(setting->key, '.');

	return strncmp(setting->key, "model.", 6) == 0 && strcmp(last, ".sync") == 0;
}

/* With so few samples, `--auto` chooses only among the levels of bsp. */
static void advise_on_norm(const struct job_load *load, size_t ranks)
{
	const struct sync_strategy *strategy = job_strategy(&load->job);
	size_t share = load->job.params.batch / ranks;
	bool adds_up = job_adapts(&load->job) || sync_adds_up(strategy), sync = false;

	if (ranks == 1 || share >= JOB_FEW_SAMPLES || strategy->chosen_by_plan)
		return;
	for (size_t i = 0; i < load->resolved.count; i++) {
		const struct setting *setting = &load->resolved.entries[i];

		if (!normalises(setting) || opt_bool(setting->values[0], &sync, IGNORE_ERROR) < 0 ||
		    (sync && adds_up))
			continue;
		log_warn("batch norm statistics are computed from only %zu sample%s per rank; set "
			 "train.batch=%zu or %s%s",
			 share, share == 1 ? "" : "s", JOB_FEW_SAMPLES * ranks,
			 adds_up ? "set sync: yes on the layer" : summing_setting(strategy),
			 adds_up ? "" : ", or use group_norm");
		return;
	}
}

static void advise_on_method(const struct job_load *load, size_t ranks)
{
	const struct method *method = job_method(&load->job);
	SCOPED_BUF struct buf text = { 0 };

	if (method->rules.advise)
		method->rules.advise(&load->job, &load->resolved, ranks, &text);
	if (text.length)
		log_warn("sync.strategy=%s: %s", load->job.sync.entry->name, buf_text(&text));
}

/* The steps after the last round never reach the model. */
static void advise_on_rounds(const struct job_load *load)
{
	const struct job *job = &load->job;
	size_t steps = job->params.steps ? job->params.steps : load->steps, period;

	if (!job_has_noisy_rounds(job))
		return;
	period = job_strategy(job)->planning.noise(job->sync.params).period;
	if (steps % period)
		log_warn("sync.noise_multiplier: the last %zu of %zu steps complete no round, and "
			 "are discarded; set train.steps to a multiple of sync.period",
			 steps % period, steps);
	log_warn("sync.noise_multiplier: epsilon covers the updates and the weights, but not the "
		 "losses, scores and statistics of the data, which get no noise");
}

static void advise_on_privacy(const struct job *job)
{
	if (job_privacy(job) == JOB_SEEDED_NOISE)
		log_warn("compress.noise=seeded: anyone who knows the seed can reproduce the "
			 "noise, so no epsilon is reported; for privacy, start a new run with "
			 "compress.noise=secret");
	else if (job_privacy(job) == JOB_PARTIAL_NOISE)
		log_warn("compress.rules: some tensors are sent without noise, so no epsilon is "
			 "reported; for privacy, use dp_sign in compress.scheme and in every rule");
}

void job_load_advise(const struct job_load *load, size_t ranks)
{
	discarded_warn(load);
	if (load->has_auto_flag && !job_adapts(&load->job))
		log_info("--auto: because a flag names the strategy or the compression, the run "
			 "will not adapt; any remaining choice is made once, at its start");
	if (load->job.params.steps && job_record_is_set(load, "train.epochs"))
		log_warn("train.epochs is ignored, because train.steps is %zu; change train.steps, "
			 "or set it to 0 to train by epochs",
			 load->job.params.steps);
	advise_on_strategy(&load->job, ranks);
	advise_on_method(load, ranks);
	advise_on_optimizer(&load->job, ranks);
	advise_on_scheme(load, ranks);
	advise_on_privacy(&load->job);
	advise_on_rounds(load);
	advise_on_norm(load, ranks);
	if (ranks > 1 && job_uses_nccl(&load->job))
		log_warn("transport=nccl: gradients between hosts are not encrypted; use it only "
			 "on a network that you trust");
}
