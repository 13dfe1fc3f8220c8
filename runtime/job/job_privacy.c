/* Whether a job's compression schemes give a differential privacy guarantee. */
#include "runtime/job/job_privacy.h"

#include <math.h>

#include "runtime/compress/core/compress.h"
#include "runtime/job/job.h"

enum job_privacy job_privacy(const struct job *job)
{
	enum job_privacy privacy = JOB_NO_NOISE;
	const struct part *part;

	for (size_t i = 0; (part = job_scheme_at(job, i)); i++) {
		const struct compressor *scheme = PART_AS(part, struct compressor);

		if (!scheme || !scheme->spent)
			continue;
		if (isinf(scheme->spent(part->params, 1)))
			return JOB_SEEDED_NOISE;
		privacy = JOB_SECRET_NOISE;
	}
	return privacy;
}
