/* Divides a batch among ranks by their speeds. */
#include "lib/plan/shares.h"

#include <math.h>

/* The rank that would finish first with one more sample. */
static size_t soonest(const float *speed, const float *samples, size_t world, size_t most)
{
	size_t best = world;

	for (size_t r = 0; r < world; r++)
		if (samples[r] < (float)most &&
		    (best == world || ((double)samples[r] + 1) * speed[best] <
					      ((double)samples[best] + 1) * speed[r]))
			best = r;
	return best;
}

/* The rank that finishes last, of those with more than one sample. */
static size_t latest(const float *speed, const float *samples, size_t world)
{
	size_t worst = world;

	for (size_t r = 0; r < world; r++)
		if (samples[r] > 1 && (worst == world || (double)samples[r] * speed[worst] >
								 (double)samples[worst] * speed[r]))
			worst = r;
	return worst;
}

void shares_allot(const float *speed, size_t world, size_t batch, size_t most, float *samples)
{
	double sum = 0, left = (double)batch;

	for (size_t r = 0; r < world; r++)
		sum += speed[r];
	for (size_t r = 0; r < world; r++) {
		double ideal = floor((double)batch * speed[r] / sum);

		samples[r] = (float)fmin(fmax(ideal, 1), (double)most);
		left -= samples[r];
	}
	for (; left > 0; left--)
		samples[soonest(speed, samples, world, most)]++;
	for (; left < 0; left++)
		samples[latest(speed, samples, world)]--;
}
