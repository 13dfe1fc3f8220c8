/* Seconds that a step of a job takes, by its number of ranks. */
#include "lib/queue/step_times.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/plan/plan_scaling.h"

#define USUAL_S 1.0

/* Doubling the ranks makes a step 1.68 times as fast: the median of Pollux' profiles up to 8 GPUs
 * (Qiao et al., OSDI 2021). */
#define GAIN 0.75

void step_times_note(struct step_times *times, size_t ranks, double step_s)
{
	if (ranks > times->most || !times->measured) {
		times->measured = xrealloc(times->measured, ranks + 1, sizeof(double));
		for (size_t i = times->most ? times->most + 1 : 0; i <= ranks; i++)
			times->measured[i] = 0;
		times->most = ranks;
	}
	times->measured[ranks] = step_s;
}

int step_times_plan(struct step_times *times, const struct plan_scaling *scaling, struct error *err)
{
	double *planned = plan_scaling_build(scaling, scaling->ranks, err);

	if (!planned)
		return -1;
	free(times->planned);
	times->planned = planned;
	times->planned_most = scaling->ranks;
	return 0;
}

/* The number of ranks up to `most` with a time in known[most + 1] whose ratio to `ranks` is closest
 * to 1; 0: none. */
static size_t find_nearest(const double *known, size_t most, size_t ranks)
{
	size_t nearest = 0;

	for (size_t i = 1; known && i <= most; i++)
		if (known[i] > 0 &&
		    (!nearest || fabs(log((double)i / (double)ranks)) <
					 fabs(log((double)nearest / (double)ranks))))
			nearest = i;
	return nearest;
}

/* Measured or planned time; 0: neither. */
static double find_known(const struct step_times *times, size_t ranks)
{
	size_t most = times->most < times->planned_most ? times->most : times->planned_most;
	size_t nearest;

	if (times->measured && ranks <= times->most && times->measured[ranks] > 0)
		return times->measured[ranks];
	nearest = ranks <= times->planned_most ? find_nearest(times->measured, most, ranks) : 0;
	return nearest ? times->measured[nearest] * times->planned[ranks] / times->planned[nearest]
		       : 0;
}

const char *step_times_source(const struct step_times *times, size_t ranks)
{
	if (times->measured && ranks <= times->most && times->measured[ranks] > 0)
		return "measured";
	return find_known(times, ranks) > 0 ? "planned" : "guessed";
}

double *step_times_fill(const struct step_times *times, size_t most)
{
	size_t last = times->most > times->planned_most ? times->most : times->planned_most;
	SCOPED_FREE double *known = xcalloc(last + 1, sizeof(*known));
	double *step_s = xcalloc(most + 1, sizeof(*step_s));

	for (size_t i = 1; i <= last; i++)
		known[i] = find_known(times, i);
	for (size_t i = 1; i <= most; i++) {
		size_t nearest = find_nearest(known, last, i);
		double known_s = nearest ? known[nearest] : USUAL_S;

		step_s[i] = known_s * pow((double)(nearest ? nearest : 1) / (double)i, GAIN);
	}
	return step_s;
}

void step_times_release(struct step_times *times)
{
	free(times->measured);
	free(times->planned);
	*times = (struct step_times){ 0 };
}
