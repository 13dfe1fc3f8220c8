/* The differential privacy guarantee of a job's strategy or compression schemes. */
#include "runtime/job/job_privacy.h"

#include <math.h>
#include <string.h>

#include "lib/base/error.h"
#include "runtime/compress/core/compress.h"
#include "runtime/exchange/coder.h"
#include "runtime/job/job.h"
#include "runtime/model/model.h"

enum job_privacy job_privacy(const struct job *job)
{
	enum job_privacy privacy = JOB_NO_NOISE;
	const struct compress_rules *rules = &job->compress_rules;
	bool hides_default = rules->count && strcmp(rules->items[rules->count - 1].match, "*") == 0;
	bool has_plain = false;
	const struct part *part;

	if (job_has_noisy_rounds(job))
		return JOB_SECRET_NOISE;
	for (size_t i = hides_default ? 1 : 0; (part = job_scheme_at(job, i)); i++) {
		const struct compressor *scheme = PART_AS(part, struct compressor);

		if (!scheme || !scheme->spent)
			has_plain = true;
		else if (isinf(scheme->spent(part->params, 1)))
			return JOB_SEEDED_NOISE;
		else
			privacy = JOB_SECRET_NOISE;
	}
	return privacy == JOB_SECRET_NOISE && has_plain ? JOB_PARTIAL_NOISE : privacy;
}

const char *job_privacy_gap(const struct job *job, const struct coder_span *spans, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (spans[i].exact && job_privacy(job) == JOB_SECRET_NOISE)
			return "no epsilon is reported, because running statistics are sent "
			       "without noise; for an epsilon, use a model without batch "
			       "normalisation";
	return NULL;
}

bool job_has_noisy_rounds(const struct job *job)
{
	return job->sync.entry && job_strategy(job)->published;
}

int job_privacy_check(const struct job *job, const struct model *model, struct error *err)
{
	size_t count;
	const struct tensor *tensors = model_tensors(model, &count);

	for (size_t i = 0; i < count && job_has_noisy_rounds(job); i++)
		if (tensors[i].rate > 0)
			return error_set(
				err,
				"the noise of sync.noise_multiplier would make running "
				"statistics such as '%s' invalid; use group_norm instead of "
				"batch_norm",
				tensors[i].name);
	return 0;
}
